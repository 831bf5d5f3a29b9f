package telemetry

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/singleflight"
)

const (
	// snapshotWait limits how long a scrape waits for the ring, because metrics matter most when the ring is unavailable.
	snapshotWait = 100 * time.Millisecond
	// snapshotReadTimeout limits a read that outlasts its scrape. The next scrape reports the result.
	snapshotReadTimeout = 5 * time.Second
)

// LastSnapshot returns the metric of the ring's last snapshot. A scrape calls read, so an unmonitored ring has no extra
// traffic. If read fails or finds nothing, the metric keeps its value, so that an outage does not end an alert.
func LastSnapshot(read func(context.Context) (time.Time, error)) prometheus.Collector {
	var millis atomic.Int64
	var reads singleflight.Group
	refresh := func() (any, error) {
		ctx, cancel := context.WithTimeout(context.Background(), snapshotReadTimeout)
		defer cancel()
		taken, err := read(ctx)
		if err == nil && !taken.IsZero() {
			millis.Store(taken.UnixMilli())
		}
		return nil, err
	}
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chord_last_snapshot_timestamp_seconds", Help: "Unix time of the ring's last completely saved snapshot, or 0 if the server knows of none.",
	}, func() float64 {
		select {
		case <-reads.DoChan("", refresh):
		case <-time.After(snapshotWait):
		}
		return float64(millis.Load()) / 1000
	})
}
