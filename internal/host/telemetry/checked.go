package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// checkedCollector shows what a process has checked of the answers of its ring.
type checkedCollector struct {
	status func() *chordv1.CheckStatus
}

// Checked returns the metrics of what a process has checked. status returns nil as long as it checks nothing.
func Checked(status func() *chordv1.CheckStatus) prometheus.Collector {
	return &checkedCollector{status}
}

var (
	descChecked = desc("checked_answers_total", "Client responses that this server has checked for linearizability (the self-check), including responses that other servers sent.")
	descWrong   = desc("wrong_answers_total", "Responses in which this server's self-check found a linearizability violation.")
	descMissed  = desc("missed_drills", "Consecutive times that the linearizability self-check failed its own test. Each test injects a fake wrong response, which the self-check must detect.")
)

// Describe implements prometheus.Collector.
func (c *checkedCollector) Describe(out chan<- *prometheus.Desc) {
	out <- descChecked
	out <- descWrong
	out <- descMissed
}

// Collect implements prometheus.Collector.
func (c *checkedCollector) Collect(out chan<- prometheus.Metric) {
	s := c.status()
	if s == nil {
		return
	}
	out <- prometheus.MustNewConstMetric(descChecked, prometheus.CounterValue, float64(s.GetAnswers()))
	out <- prometheus.MustNewConstMetric(descWrong, prometheus.CounterValue, float64(s.GetWrong()))
	out <- prometheus.MustNewConstMetric(descMissed, prometheus.GaugeValue, float64(s.GetMissed()))
}
