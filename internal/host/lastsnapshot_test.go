package host

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/snapshot/lastsave"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// Every replica reports the last snapshot of its own ring, also after the ring has lost its quorum.
func TestLastSnapshotMetric(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w := startExaminedRing(t, 3, func(*Config) {})
		wantMetric := func(servers []*examinedServer, want int64) {
			t.Helper()
			for _, p := range servers {
				began, got := time.Now(), -1.0
				families, err := p.metrics.Gather()
				for _, f := range families {
					if f.GetName() == "chord_last_snapshot_timestamp_seconds" {
						got = f.GetMetric()[0].GetGauge().GetValue()
					}
				}
				if took := time.Since(began); err != nil || got != float64(want) || took > time.Second {
					t.Errorf("%s: got %v, %v after %v, want %d", p.Addr(), got, err, took, want)
				}
			}
		}
		save := func(cluster string, at int64) {
			if err := lastsave.Write(t.Context(), w.client, cluster, time.Unix(at, 0)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // until the third replica has it
		}
		wantMetric(w.servers, 0)
		save("the ring that this one was restored from", 1000)
		wantMetric(w.servers, 0)
		cluster, _ := w.servers[0].local.Cluster()
		save(cluster.String(), 2000)
		wantMetric(w.servers[1:], 2000)
		for _, p := range w.servers[1:] {
			p.crash()
		}
		wantMetric(w.servers[:1], 2000)
	})
}
