package main

import (
	"testing"

	dto "github.com/prometheus/client_model/go"

	"github.com/chordkv/chord/internal/released"
)

func TestReleasedCommands(t *testing.T) {
	released.CheckCommands(t, newRootCommand(environment{}))
}

// checkReleasedMetrics fails if a released metric is gone, has another type, or has lost a label.
func checkReleasedMetrics(t *testing.T, metrics map[string]*dto.MetricFamily) {
	var current []string
	for name, m := range metrics {
		current = append(current, name+" "+m.GetType().String())
		for _, l := range m.GetMetric()[0].GetLabel() {
			if l.GetName() != "process" { // added by Options.Registerer, and not part of /metrics
				current = append(current, name+" by "+l.GetName())
			}
		}
	}
	released.Check(t, "metrics", current)
}
