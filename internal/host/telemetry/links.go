package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/reach"
)

var descLinks = desc("indirect_links",
	"Peers that this server does not call directly, by state: bridged (calls pass through another server), down (no calls reach the peer) or refused (the peer refuses calls because it cannot call back).",
	"state")

// linkCollector counts the links that are not direct.
type linkCollector func() []reach.Link

// Links returns the metric of a server's links to its peers.
func Links(links func() []reach.Link) prometheus.Collector { return linkCollector(links) }

// Describe implements prometheus.Collector.
func (c linkCollector) Describe(out chan<- *prometheus.Desc) { out <- descLinks }

// Collect implements prometheus.Collector.
func (c linkCollector) Collect(out chan<- prometheus.Metric) {
	counts := map[reach.State]float64{reach.Bridged: 0, reach.Down: 0, reach.Refused: 0}
	for _, l := range c() {
		counts[l.State]++
	}
	for state, n := range counts {
		out <- prometheus.MustNewConstMetric(descLinks, prometheus.GaugeValue, n, state.String())
	}
}
