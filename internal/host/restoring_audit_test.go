package host

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/snapshot/restore"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
)

// afterLoad returns a destination that calls f once, when the given number of records has been acknowledged.
func afterLoad(to restore.Ring, records int, f func()) restore.Ring {
	var loaded atomic.Int64
	to.Loaded = func(n int) {
		if loaded.Add(int64(n)) == int64(records) {
			f()
		}
	}
	return to
}

// A ring that has lost acknowledged records stays closed, and the same restore then completes it.
func TestRestoreNoticesLostServer(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w, cfg := &examinedRing{t: t}, inMemory()
		cfg.Listen, cfg.Replicas, cfg.ForgetDead = "127.0.0.1:7400", 1, 3*time.Second
		first := w.start(cfg, 1)
		cfg.Listen, cfg.Join = "127.0.0.1:7410", []string{cfg.Listen}
		second := w.start(cfg, 2)
		time.Sleep(10 * time.Second)
		records := numberedRecords(200, 10)
		file := snapshotFile(t, records)
		to := afterLoad(ringAt(t, first.cfg.Listen), len(records), func() {
			second.crash()
			w.start(cfg, 3)
			time.Sleep(20 * time.Second)
		})
		wantRestore(t, to, file, restore.ErrUnfinished)
		if first.fence.Err() == nil {
			t.Error("the incomplete ring serves clients")
		}
		wantRestore(t, to, file, nil)
		wantRestored(t, first.cfg.Listen, records)
	})
}

// One missing record fails a restore, unless the record has expired.
func TestRestoreNoticesLostRecord(t *testing.T) {
	for name, c := range map[string]struct {
		ttl     time.Duration
		records int
		want    error
	}{
		"permanent":     {0, 10, restore.ErrUnfinished},
		"expiring":      {time.Minute, 10, restore.ErrUnfinished},
		"expired":       {10 * time.Second, 10, nil},
		"several pages": {10 * time.Second, 40_000, nil},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			cfg := inMemory()
			cfg.VNodes = 1
			p, records := runRing(t, []Config{cfg}, Options{})[0], numberedRecords(c.records, 1)
			if c.ttl > 0 {
				records[0].Expires = time.Now().Add(c.ttl).UnixMilli()
			}
			lost := records[0].Entry()
			lost.Place = p.core.Placement().Of(lost.Key)
			to := afterLoad(ringAt(t, p.Addr()), len(records), func() {
				if n, err := p.data.Records.Drop([]node.Entry{lost}); n != 1 || err != nil {
					t.Errorf("dropped %d records: %v", n, err)
				}
				time.Sleep(20 * time.Second)
			})
			wantRestore(t, to, snapshotFile(t, records), c.want)
		})
	}
}
