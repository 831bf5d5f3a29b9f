package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/contract/restoring"
)

// Restoring returns the metric of an unfinished restore.
func Restoring(fence *restoring.Fence) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chord_restoring", Help: "1 if the server refuses clients until a snapshot has been restored completely.",
	}, func() float64 { return oneIf(fence.Err() != nil) })
}
