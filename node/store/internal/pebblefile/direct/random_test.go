package direct

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

const randomKeys = 400

// Whatever happens to the database, and however old the list of tables is, the Reader agrees with Pebble or is unsure.
func TestMatchesPebble(t *testing.T) {
	answered, asked := 0, 0
	for seed := range uint64(testtier.Pick(4, 300)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newRandomWorld(t, seed)
			for range 150 {
				w.step()
				first := w.rng.IntN(randomKeys - 60)
				answered += w.answered(first, first+60)
				asked += 60
			}
			w.must(w.Flush())
			w.refresh()
			w.checkCorruption()
		})
	}
	if answered < asked/5 {
		t.Errorf("the Reader has answered only %d of %d reads", answered, asked)
	}
}

type randomWorld struct {
	*database
	rng      *rand.Rand
	version  int
	snapshot *pebble.Snapshot // makes tables keep several versions of a key
}

func newRandomWorld(t *testing.T, seed uint64) *randomWorld {
	w, c := &randomWorld{rng: rand.New(rand.NewPCG(seed, 0))}, testConfig()
	if seed%4 == 3 {
		c.MaxFiles, c.MaxBytes = 4+w.rng.IntN(8), 9<<10+w.rng.Int64N(4<<10)
	}
	compression := []pebble.DBCompressionSettings{pebble.DBCompressionFastest, pebble.DBCompressionNone, pebble.DBCompressionBalanced}
	w.database = openDatabase(t, c, func(o *pebble.Options) {
		o.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return compression[seed%3] })
		o.DisableAutomaticCompactions = seed%2 == 0
		o.LBaseMaxBytes = 8 << 10
	})
	t.Cleanup(w.closeSnapshot)
	return w
}

func (w *randomWorld) closeSnapshot() {
	if w.snapshot != nil {
		w.must(w.snapshot.Close())
		w.snapshot = nil
	}
}

func (w *randomWorld) value() []byte {
	w.version++
	size := w.rng.IntN(60)
	if w.rng.IntN(300) == 0 {
		size = 2 * w.config.MaxBlockBytes
	}
	return fmt.Appendf(repeat('v', size), "%d", w.version)
}

func (w *randomWorld) step() {
	first := w.rng.IntN(randomKeys)
	end := first + 1 + w.rng.IntN(40)
	span := pebble.KeyRange{Start: keyOf(first), End: keyOf(end)}
	switch n := w.rng.IntN(100); {
	case n < 35:
		w.commit(w.fillBatch)
	case n < 37: // Pebble keeps such a batch as a memtable of its own
		w.commit(func(b *pebble.Batch) {
			w.fillBatch(b)
			w.must(b.Set([]byte("large"), repeat('x', int(w.config.MemTableBytes)), nil))
		})
	case n < 49:
		w.must(w.Flush())
	case n < 53:
		w.must(w.Compact(w.t.Context(), span.Start, span.End, false))
	case n < 55: // the Reader notices this one by itself
		w.commit(func(b *pebble.Batch) { w.must(b.DeleteRange(span.Start, span.End, nil)) })
	case n < 63:
		resume := w.reader.Suspend()
		w.refresh() // must not resume
		w.changeSpan(first, end, span)
		w.answered(first, end)
		resume()
	case n < 67:
		w.closeSnapshot()
		w.snapshot = w.NewSnapshot()
	case n < 69: // Close does not flush, so the next Open replays the log
		w.closeSnapshot()
		w.close()
		w.open()
		w.refresh()
	case n < 73:
		w.reader.Refresh(w.t.Context(), w.DB)
	default:
		w.refresh()
	}
}

func (w *randomWorld) fillBatch(b *pebble.Batch) {
	for range 1 + w.rng.IntN(40) {
		key := keyOf(w.rng.IntN([]int{10, randomKeys, randomKeys}[w.rng.IntN(3)]))
		if w.rng.IntN(6) == 0 {
			w.must(b.Delete(key, nil))
		} else {
			w.must(b.Set(key, w.value(), nil))
		}
	}
	w.must(b.Set([]byte("a"), w.value(), nil))
}

func (w *randomWorld) changeSpan(first, end int, span pebble.KeyRange) {
	table := func() []string {
		return w.writeTable(w.TableFormat(), func(table *sstable.Writer) {
			for i := first; i < end; i += 1 + w.rng.IntN(3) {
				w.must(table.Set(keyOf(i), w.value()))
			}
		})
	}
	switch w.rng.IntN(4) {
	case 0:
		w.must(w.Ingest(w.t.Context(), table()))
	case 1:
		_, err := w.IngestAndExcise(w.t.Context(), table(), nil, nil, span)
		w.must(err)
	case 2:
		w.must(w.Excise(w.t.Context(), span))
	default:
		w.must(w.DeleteRange(span.Start, span.End, pebble.NoSync))
	}
}

// checkCorruption flips one bit at a time, before or after the Reader loads the table. The Reader must neither return
// other bytes, nor continue with an older table.
func (w *randomWorld) checkCorruption() {
	w.closeSnapshot()
	w.close()
	w.adjust = nil // no compaction may read the corrupt blocks
	w.open()
	want := make([]string, randomKeys)
	for i := range want {
		want[i] = describe(w.Get(keyOf(i)))
	}
	paths := w.tablePaths()
	for range 10 {
		path, bit := paths[w.rng.IntN(len(paths))], w.rng.IntN(1<<20)
		w.reader.Forget()
		w.must(w.reader.Settle(w.t.Context(), w.flush))
		if w.rng.IntN(2) == 0 {
			w.refresh()
		}
		w.flip(path, bit)
		w.refresh()
		for i := range want {
			value, closer, err := w.reader.Get(keyOf(i))
			if got := describe(value, closer, err); err != ErrUnsure && got != want[i] {
				w.t.Fatalf("%s after a flip in %s: got %.40q, want %.40q", keyOf(i), path, got, want[i])
			}
		}
		w.flip(path, bit)
	}
}
