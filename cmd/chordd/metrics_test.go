package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/rpc"
)

var (
	metricName = regexp.MustCompile(`\bchord_[a-z][a-z0-9_]*[a-z0-9]\b`)
	ofMetric   = regexp.MustCompile(`_(bucket|sum|count)$`)
)

// metricsOf returns the names of all metrics that a process can show, also of those that have no value yet.
func metricsOf(t *testing.T) map[string]bool {
	t.Helper()
	s := newSettings()
	if err := s.flags.Parse(alone(t, "--resp", "127.0.0.1:0", "--memcached", "127.0.0.1:0", "--evict", "1=1MiB")); err != nil {
		t.Fatal(err)
	}
	if err := s.load(nil); err != nil {
		t.Fatal(err)
	}
	options, all, names := hostOptions(zerolog.Nop()), prometheus.NewRegistry(), map[string]bool{}
	options.Registerer = all
	stop, end := context.WithCancel(t.Context())
	options.Ready = func(*rpc.Here) {
		defer end()
		descs := make(chan *prometheus.Desc)
		go func() {
			defer close(descs)
			all.Describe(descs)
		}()
		for d := range descs {
			names[metricName.FindString(d.String())] = true
		}
	}
	if err := host.Run(stop, context.Background(), s.cfg.Config, options); err != nil {
		t.Fatal(err)
	}
	return names
}

// Every metric that documents, alerts and their tests name exists.
func TestMetricsExist(t *testing.T) {
	names := metricsOf(t)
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
				if !names[name] && !names[ofMetric.ReplaceAllString(name, "")] {
					t.Errorf("%s names %s, which does not exist", file, name)
				}
			}
		}
	}
	if found < 50 {
		t.Errorf("found %d names of metrics only", found)
	}
}
