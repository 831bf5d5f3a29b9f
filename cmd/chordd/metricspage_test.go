package main

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
)

const (
	metricsPage    = "../../docs/metrics.md"
	rewriteMetrics = "go test ./cmd/chordd -run TestMetrics -rewrite"
)

const metricsIntroduction = `<!-- made by: ` + rewriteMetrics + ` -->
# Metrics

Each server exports its Prometheus metrics at ~/metrics~ on its ~--admin~ address:

    curl http://127.0.0.1:7402/metrics

This page lists all of Chord's metrics. A server also exports the standard ~go_*~ and ~process_*~ metrics of the
Prometheus client library. A metric is absent if the server does not use the feature that the metric describes. Some
metrics with labels appear only after their first event. [Operations](operations.md#alerts) describes the alert rules.
`

// metricGroup is a section of the page. A metric belongs to the first group that has a prefix of its name.
type metricGroup struct {
	title    string
	prefixes []string
}

var metricGroups = []metricGroup{
	{"Redis and memcached clients", []string{"door_", "resp_"}},
	{"RPCs", []string{"rpc_", "watches"}},
	{"Ring", []string{"node_", "neighbor_", "routing_", "claim_", "ownership_", "minority", "replicas", "write_quorum"}},
	{"Gossip and failure detection", []string{"gossip_", "peer_", "indirect_"}},
	{"Repair", []string{"repair_", "replica_", "reconciles_", "settle_", "records_sent_", "records_received_", "records_dropped_"}},
	{"Store", []string{"store_", "records_", "tombstones_"}},
	{"Eviction", []string{"eviction_"}},
	{"Self-check", []string{"checked_", "wrong_", "missed_", "violations_"}},
	{"Server", []string{""}},
}

func groupOf(metric string) int {
	return slices.IndexFunc(metricGroups, func(g metricGroup) bool {
		return slices.ContainsFunc(g.prefixes, func(p string) bool { return strings.HasPrefix(metric, "chord_"+p) })
	})
}

// checkMetricsPage fails if docs/metrics.md is not what the metrics would generate.
func checkMetricsPage(t *testing.T, metrics map[string]*dto.MetricFamily) {
	t.Helper()
	names := slices.SortedFunc(maps.Keys(metrics), func(a, b string) int {
		return cmp.Or(cmp.Compare(groupOf(a), groupOf(b)), cmp.Compare(a, b))
	})
	var page strings.Builder
	page.WriteString(strings.ReplaceAll(metricsIntroduction, "~", "`"))
	for i, name := range names {
		if i == 0 || groupOf(name) != groupOf(names[i-1]) {
			fmt.Fprintf(&page, "\n## %s\n\n| Metric | Type | Labels | Description |\n|---|---|---|---|\n", metricGroups[groupOf(name)].title)
		}
		m := metrics[name]
		var labels []string
		for _, l := range m.GetMetric()[0].GetLabel() {
			if l.GetName() != "process" { // added by Options.Registerer, and not part of /metrics
				labels = append(labels, "`"+l.GetName()+"`")
			}
		}
		fmt.Fprintf(&page, "| `%s` | %s | %s | %s |\n",
			name, strings.ToLower(m.GetType().String()), strings.Join(labels, ", "), strings.ReplaceAll(m.GetHelp(), "|", `\|`))
	}
	if flag.Lookup("rewrite").Value.String() == "true" { // the flag that also rewrites the golden files
		if err := os.WriteFile(metricsPage, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if old, err := os.ReadFile(metricsPage); err != nil || string(old) != page.String() {
		t.Errorf("docs/metrics.md is out of date (read error: %v); run: %s", err, rewriteMetrics)
	}
}
