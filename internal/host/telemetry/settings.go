package telemetry

import "github.com/prometheus/client_golang/prometheus"

// Settings returns the metric of the settings that must match. values returns them by flag.
func Settings(values func() map[string]string) prometheus.Collector {
	desc := prometheus.NewDesc("chord_setting_info", "Always 1. The labels give this server's value of each setting that must be the same on all servers.", []string{"flag", "value"}, nil)
	return prometheus.CollectorFunc(func(metrics chan<- prometheus.Metric) {
		for flag, value := range values() {
			metrics <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, 1, flag, value)
		}
	})
}
