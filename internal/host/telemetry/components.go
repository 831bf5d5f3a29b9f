package telemetry

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/reach"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

var descLinks = desc("indirect_links",
	"Peers that this server does not call directly, by state: bridged (calls pass through another server), down (no calls reach the peer) or refused (the peer refuses calls because it cannot call back).",
	"state")

// Links returns the metric of a server's links to its peers.
func Links(links func() []reach.Link) prometheus.Collector {
	return collector{[]*prometheus.Desc{descLinks}, func(out scrape) {
		counts := map[reach.State]float64{reach.Bridged: 0, reach.Down: 0, reach.Refused: 0}
		for _, l := range links() {
			counts[l.State]++
		}
		for state, n := range counts {
			out.gauge(descLinks, n, state.String())
		}
	}}
}

var (
	descChecked = desc("checked_answers_total", "Client responses that this server has checked for linearizability (the self-check), including responses that other servers sent.")
	descWrong   = desc("wrong_answers_total", "Responses in which this server's self-check found a linearizability violation.")
	descMissed  = desc("missed_drills", "Consecutive times that the linearizability self-check failed its own test. Each test injects a fake wrong response, which the self-check must detect.")
)

// Checked returns the metrics of what a process has checked. status returns nil as long as it checks nothing.
func Checked(status func() *chordv1.CheckStatus) prometheus.Collector {
	return collector{[]*prometheus.Desc{descChecked, descWrong, descMissed}, func(out scrape) {
		s := status()
		if s == nil {
			return
		}
		out.counter(descChecked, float64(s.GetAnswers()))
		out.counter(descWrong, float64(s.GetWrong()))
		out.gauge(descMissed, float64(s.GetMissed()))
	}}
}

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

// Restoring returns the metric of an unfinished restore.
func Restoring(fence *restoring.Fence) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chord_restoring", Help: "1 if the server refuses clients until a snapshot has been restored completely.",
	}, func() float64 { return oneIf(fence.Err() != nil) })
}

// Settings returns the metric of the settings that must match. values returns them by flag.
func Settings(values func() map[string]string) prometheus.Collector {
	desc := prometheus.NewDesc("chord_setting_info", "Always 1. The labels give this server's value of each setting that must be the same on all servers.", []string{"flag", "value"}, nil)
	return prometheus.CollectorFunc(func(metrics chan<- prometheus.Metric) {
		for flag, value := range values() {
			metrics <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, 1, flag, value)
		}
	})
}

// snapshotWait limits how long a scrape waits for the store, because the other metrics must show a disk that hangs.
const snapshotWait = time.Second

// LastSnapshot returns the metric of the ring's last snapshot. If read fails or finds nothing, the metric keeps its
// value, so that the loss of the record does not end an alert.
func LastSnapshot(read func() (time.Time, error)) prometheus.Collector {
	var millis atomic.Int64
	var reads singleflight.Group
	refresh := func() (any, error) {
		taken, err := read()
		if err == nil && !taken.IsZero() {
			millis.Store(taken.UnixMilli())
		}
		return nil, err
	}
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chord_last_snapshot_timestamp_seconds", Help: "Unix time of the ring's last completely saved snapshot, or 0 if the server knows of none. Use the maximum over all servers.",
	}, func() float64 {
		select {
		case <-reads.DoChan("", refresh):
		case <-time.After(snapshotWait):
		}
		return float64(millis.Load()) / 1000
	})
}
