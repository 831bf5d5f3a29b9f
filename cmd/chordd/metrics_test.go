package main

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/host"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

var (
	metricName = regexp.MustCompile(`\bchord_[a-z][a-z0-9_]*[a-z0-9]\b`)
	ofMetric   = regexp.MustCompile(`_(bucket|sum|count)$`)
)

// metricsOf returns every metric that a server can export. A metric's description does not include its type, so
// metricsOf runs servers until each described metric has a sample.
func metricsOf(t *testing.T) map[string]*dto.MetricFamily {
	t.Helper()
	metrics := map[string]*dto.MetricFamily{} // nil until the metric has a sample
	commands, protocol := prometheus.NewRegistry(), door.NewMetrics("redis")
	commands.MustRegister(protocol)
	protocol.Command("get").Done(0, 0)
	gather(t, commands, metrics)
	withServer(t, inMemory("--admin", "127.0.0.1:0"), func(all *prometheus.Registry, _ string) { gather(t, all, metrics) })

	flags := alone(t, "--resp", "127.0.0.1:0", "--memcached", "127.0.0.1:0", "--evict", "1=1MiB")
	withServer(t, flags, func(all *prometheus.Registry, addr string) {
		kv := chordv1.NewKVServiceClient(dial(t, addr))
		if _, err := kv.Batch(t.Context()); err != nil {
			t.Fatal(err)
		}
		for deadline := time.Now().Add(testTimeout); ; time.Sleep(20 * time.Millisecond) {
			_, _ = kv.Get(t.Context(), &chordv1.GetRequest{Key: make([]byte, 1<<17)}) // fails, because the key is too long
			_, _ = kv.Get(t.Context(), &chordv1.GetRequest{Key: make([]byte, 1<<13)}) // so does this, after it has been read
			gather(t, all, metrics)
			missing := maps.Clone(metrics)
			maps.DeleteFunc(missing, func(_ string, m *dto.MetricFamily) bool { return m != nil })
			if len(missing) == 0 {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("metricsOf does not produce a sample of %v", slices.Sorted(maps.Keys(missing)))
			}
		}
	})
	return metrics
}

// withServer runs a server, and calls use with its metrics and its address once it is ready.
func withServer(t *testing.T, flags []string, use func(all *prometheus.Registry, addr string)) {
	t.Helper()
	s := newSettings()
	if err := s.flags.Parse(flags); err != nil {
		t.Fatal(err)
	}
	if err := s.load(nil); err != nil {
		t.Fatal(err)
	}
	options, all := hostOptions(zerolog.Nop()), prometheus.NewRegistry()
	ready, ended := make(chan string, 1), make(chan error, 1)
	options.Registerer = all
	options.Ready = func(here *rpc.Here) { ready <- here.Addr }
	stop, end := context.WithCancel(t.Context())
	defer end()
	go func() { ended <- host.Run(stop, stop, s.cfg.Config, options) }()
	select {
	case err := <-ended:
		t.Fatalf("the server ended before it was ready: %v", err)
	case addr := <-ready:
		defer func() {
			end()
			<-ended
		}()
		use(all, addr)
	}
}

// gather adds a registry's chord_* metrics to metrics. A metric that has never had a sample is nil.
func gather(t *testing.T, all *prometheus.Registry, metrics map[string]*dto.MetricFamily) {
	t.Helper()
	descs := make(chan *prometheus.Desc)
	go func() {
		defer close(descs)
		all.Describe(descs)
	}()
	for d := range descs {
		if name := metricName.FindString(d.String()); name != "" && metrics[name] == nil {
			metrics[name] = nil
		}
	}
	families, err := all.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range families {
		if metricName.MatchString(m.GetName()) {
			metrics[m.GetName()] = m
		}
	}
}

func TestMetrics(t *testing.T) {
	metrics := metricsOf(t)
	t.Run("page", func(t *testing.T) { checkMetricsPage(t, metrics) })
	t.Run("released", func(t *testing.T) { checkReleasedMetrics(t, metrics) })
	t.Run("exist", func(t *testing.T) { checkMetricsExist(t, metrics) })
}

// checkMetricsExist fails if a document, an alert or an alert's test names a metric that does not exist.
func checkMetricsExist(t *testing.T, metrics map[string]*dto.MetricFamily) {
	found := 0
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "deploy/prometheus/*.yaml"} {
		files, err := filepath.Glob("../../" + pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: no files, %v", pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range metricName.FindAllString(string(text), -1) {
				found++
				if metrics[name] == nil && metrics[ofMetric.ReplaceAllString(name, "")] == nil {
					t.Errorf("%s names %s, which does not exist", file, name)
				}
			}
		}
	}
	if found < 50 {
		t.Errorf("found %d names of metrics only", found)
	}
}
