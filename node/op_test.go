package node_test

import (
	"testing"
	"time"
	"unsafe"

	"github.com/chordkv/chord/node"
)

// Elapsed returns the longer of the two intervals that the wall clock and the monotonic clock measure.
func TestElapsed(t *testing.T) {
	began := time.Now()
	slept := began.Add(time.Hour)
	// The second word of a time.Time is the reading of the monotonic clock.
	*(*int64)(unsafe.Add(unsafe.Pointer(&slept), 8)) -= int64(time.Hour)
	for _, c := range []struct {
		name       string
		since, now time.Time
		want       time.Duration
	}{
		{"both clocks agree", began, began.Add(time.Minute), time.Minute},
		{"the machine has slept", began, slept, time.Hour},
		{"the clock was set back by an hour", slept, began.Add(time.Minute), time.Minute},
	} {
		if got := node.Elapsed(c.since, c.now); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
