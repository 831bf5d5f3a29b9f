package nearestrank

import (
	"math"
	"testing"

	"github.com/HdrHistogram/hdrhistogram-go"
)

func TestPercentileIsNearestRank(t *testing.T) {
	h := hdrhistogram.New(1, 1000, 3)
	for n := range int64(1000) { // h holds the values from 1 to n
		for _, p := range []int64{50, 90, 99} {
			if got, want := Percentile(h, p), int64(math.Ceil(float64(p*n)/100)); got != want {
				t.Fatalf("percentile %d of %d values: got %d, want %d", p, n, got, want)
			}
		}
		if err := h.RecordValue(n + 1); err != nil {
			t.Fatal(err)
		}
	}
}
