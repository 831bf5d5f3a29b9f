package store_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// Other writes continue while a batch waits for a flush. If the flush is slow, the batch goes through the log.
func TestIngestionWithFullMemtableQueue(t *testing.T) {
	for flushTime, ingestions := range map[time.Duration]int{100 * time.Millisecond: 1, time.Minute: 0} {
		raced.Bubble(t, func(t *testing.T) {
			var slow atomic.Bool
			opts := manualOptions()
			opts.FS = errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") && !strings.Contains(op.Path, "ingest") {
					if first := slow.Swap(false); first {
						time.Sleep(flushTime)
					}
				}
				return nil
			}))
			s := openPebble(t, "records", opts)
			records := sortedBatch(ingestible+1, 1000)
			overlapping := records[5]
			overlapping.Value = make([]byte, 64<<10)
			for v := 1; !s.MemtableQueueFull(); v++ {
				overlapping.Version = version(v)
				apply(t, s, overlapping)
			}
			slow.Store(true)
			var copying sync.WaitGroup
			copying.Go(func() { apply(t, s, records[:ingestible]...) })
			time.Sleep(time.Millisecond)
			began := time.Now()
			apply(t, s, records[ingestible])
			if took := time.Since(began); took > 0 {
				t.Errorf("a write outside the batch waited %v for a flush of %v", took, flushTime)
			}
			copying.Wait()
			time.Sleep(flushTime)
			if got := s.Ingestions(); got != ingestions {
				t.Errorf("got %d ingestions with a flush of %v, want %d", got, flushTime, ingestions)
			}
			wantRecord(t, s, records[5])
			wantTree(t, s, len(records))
		})
	}
}
