package telemetry

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"
)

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
