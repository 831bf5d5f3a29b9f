package door

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Durations are buffered, but a scrape must show all of them.
func TestScrapeIncludesLatestCommand(t *testing.T) {
	m, registry := NewMetrics("resp"), prometheus.NewRegistry()
	registry.MustRegister(m)
	m.Command("get").Done(time.Second, 0)
	families, err := registry.Gather()
	must(t, err)
	var sum float64
	for _, family := range families {
		sum += family.GetMetric()[0].GetHistogram().GetSampleSum()
	}
	if sum != 1 {
		t.Errorf("the histogram holds %v seconds, want 1", sum)
	}
}
