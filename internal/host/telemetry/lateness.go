package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/contract/lateness"
)

// Lateness returns the metrics of a server that runs late.
func Lateness(s lateness.Signal) []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chord_cpu_starved_share", Help: "Share of the last two seconds in which the server's process was kept from running.",
		}, func() float64 { return s.CPU().Starved }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "chord_cpu_grace_seconds", Help: "Time that the server adds to failure detection because its process runs late.",
		}, func() float64 { return s.Grace("").Seconds() }),
	}
}
