package door_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

// slowFirstScan is an empty ring whose first scan takes a minute.
type slowFirstScan struct {
	door.Ring
	started, finished atomic.Int64
}

func (r *slowFirstScan) Scan(context.Context, ring.Arc, node.Cursor, rpc.ScanOptions, func(node.Record) error) error {
	if r.started.Add(1) == 1 {
		time.Sleep(time.Minute)
	}
	r.finished.Add(1)
	return nil
}

// When the retry of a flush succeeds, the first attempt is over and cannot delete the client's next writes.
func TestRetriedClearWaitsForFirstAttempt(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		r := &slowFirstScan{}
		keys := door.NewKeys(r)
		flush := func() {
			if err := keys.Clear(t.Context(), func([]byte) bool { return true }); err != nil {
				t.Error(err)
			}
		}
		var first sync.WaitGroup
		first.Go(flush)
		time.Sleep(time.Second)
		flush()
		if got := r.finished.Load(); got != 2 {
			t.Errorf("the retry returned after %d of 2 scans had finished", got)
		}
		first.Wait()
	})
}
