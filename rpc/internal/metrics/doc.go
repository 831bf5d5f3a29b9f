// Package metrics counts RPCs and network traffic. [Metrics] is the Prometheus collector, and [Counter] is how the
// server and its outgoing connections update it. NewMetrics defines every metric.
package metrics
