package e2e

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// TestNemesesBeyondTheCache is TestNemeses for servers that find their keys in tables. They have no cache or a tiny one,
// and a further writer makes them flush their small memtables about once a second.
func TestNemesesBeyondTheCache(t *testing.T) {
	fullTier(t)
	first := testSeed(t)
	for seed := first; seed < first+uint64(*nemesisRuns); seed++ {
		for i, n := range nemeses {
			t.Run(fmt.Sprintf("%s/%d", n.name, seed), func(t *testing.T) {
				t.Parallel()
				cache := []string{"0", "0", "16KiB"}[(seed+uint64(i))%3]
				ring := make([]*chordd, 5)
				for i := range ring {
					ring[i] = newChordd(t, fmt.Sprint("server ", i), append([]string{"--vnodes", "2", "--cache-bytes", cache}, n.args...)...)
					ring[i].within = []string{"env", "GOMEMLIMIT=64MiB"}
				}
				startAll(t, ring)
				waitSettled(t, ring...)
				work := startWorkload(t, seed, ring, nil)
				work.keepFlushing(t)
				eventually(t, time.Minute, "reads from tables before the fault", func() error { return wantDirectReads(t, ring) })
				n.engage(t, seed, ring, work)
			})
		}
	}
}

// keepFlushing writes about 2 MB per second to a few further keys, until the workload stops.
func (w *workload) keepFlushing(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		value := make([]byte, 16<<10)
		for i := 0; ctx.Err() == nil; i++ {
			w.quiet.RLock()
			_, _ = w.clients[0].client.Put(ctx, fmt.Appendf(nil, "filler-%d", i%32), value, node.LevelQuorum) // faults cause errors
			w.quiet.RUnlock()
			time.Sleep(5 * time.Millisecond)
		}
	})
	stopOthers := w.stop
	w.stop = func() {
		cancel()
		writer.Wait()
		stopOthers()
	}
	t.Cleanup(w.stop)
}

func wantDirectReads(t *testing.T, ring []*chordd) error {
	reads := 0.0
	for _, f := range figuresOf(t, ring) {
		reads += f["chord_store_direct_reads_total"]
	}
	if reads < 500 {
		return fmt.Errorf("only %.0f direct reads", reads)
	}
	return nil
}
