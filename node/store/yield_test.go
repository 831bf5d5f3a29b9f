package store

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// Bulk work yields after every slice if the CPU soon returns. Otherwise it yields less often, but never stops yielding.
func TestYielderIsNotStarved(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const slices, slice = 100, 100 * time.Microsecond
		for wait, want := range map[time.Duration]int{0: slices, 2 * slice: slices, 4 * time.Millisecond: 10, time.Second: 5} {
			var y yielder
			yields := 0
			for range slices {
				time.Sleep(slice)
				y.endSlice(func() {
					yields++
					time.Sleep(wait)
				})
			}
			if yields != want {
				t.Errorf("got %d yields of %v each, want %d", yields, wait, want)
			}
		}
	})
}
