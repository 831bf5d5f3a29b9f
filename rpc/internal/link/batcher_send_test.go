package link

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// Lazy calls wait for a more urgent call, for enough bytes or for lazyHold, and never delay another call.
func TestLazyCallsWait(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := newBatching()
		defer g.Close()
		start := func(pace Pace, bytes int) { g.startCalls(t.Context(), time.Time{}, pace, 1, bytes) }
		start(Lazy, 1)
		s := <-g.streams
		read := func(when string, want int) (seqs []uint64) {
			t.Helper()
			synctest.Wait()
			select {
			case seqs = <-s.out:
			default:
			}
			if len(seqs) != want {
				t.Fatalf("%s: %d calls were sent, want %d", when, len(seqs), want)
			}
			synctest.Wait()
			return seqs
		}
		read("on a new stream", 0)
		time.Sleep(lazyHold - 1)
		start(Lazy, 1) // does not extend the wait of the first call
		read("just before the longest wait", 0)
		time.Sleep(time.Nanosecond)
		held := read("after the longest wait", 2)

		start(Lazy, 1)
		s.answer(held...)
		read("after a reply", 0)
		start(AtOnce, 1)
		read("with an urgent call", 2)

		g.Flush()
		start(Lazy, 1)
		read("after a flush of the empty queue", 0)
		g.Flush()
		read("after a flush", 1)

		start(Lazy, maxLazy-1)
		read("with too few bytes", 0)
		start(Lazy, 1)
		read("with enough bytes", 2)

		start(Lazy, 1)
		start(Gathered, 1)
		read("with a gathered call that is due", 2)
		start(Lazy, 1)
		start(Gathered, 1)
		start(Lazy, 1)
		read("with a gathered call that waits for a reply", 0)
		time.Sleep(maxHold)
		read("after the longest wait of a gathered call", 3)
	})
}
