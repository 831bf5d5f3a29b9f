package histogram_test

import (
	"testing"

	"github.com/chordkv/chord/internal/base/histogram"
)

type sum struct{ count, total float64 }

func (s *sum) Observe(v float64) { s.count, s.total = s.count+1, s.total+v }

func TestFlushLosesNothing(t *testing.T) {
	var buffers histogram.Buffers
	var got sum
	for i := range 1001 {
		buffers.Of(&got).Observe(float64(i))
	}
	if got.count == 0 || got.count == 1001 {
		t.Errorf("%v of 1001 observations were passed on before Flush, want most but not all", got.count)
	}
	buffers.Flush()
	buffers.Flush()
	if want := (sum{1001, 500500}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
