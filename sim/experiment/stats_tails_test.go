package experiment

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// In these runs, 0.8% of the operations wait for a timeout, so that the 99th percentile jumps in a quarter of them.
func TestTailIntervalsCover(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	population := make([]tail, 150)
	for i := range population {
		took, h := make([]float64, 600), hdrhistogram.New(1, time.Minute.Microseconds(), 3)
		for j := range took {
			latency := time.Duration(100+rng.IntN(100)) * time.Millisecond
			if rng.Float64() < 0.008 {
				latency += time.Second
			}
			took[j] = float64(latency)
			if err := h.RecordValue(latency.Microseconds()); err != nil {
				t.Fatal(err)
			}
		}
		population[i] = sampleTail(took, 0.99)
		if got, want := histogramTail(h, 0.99), population[i]; math.Abs(got.Value-want.Value)+math.Abs(got.Margin-want.Margin) > 3 {
			t.Fatalf("got %v from the histogram, and %v from the list", got, want)
		}
	}
	itself := func(run tail) tail { return run }
	mean := tailAcross(population, itself).Mean
	missed := 0
	for range 1000 {
		sample := []tail{population[rng.IntN(150)], population[rng.IntN(150)], population[rng.IntN(150)]}
		if e := tailAcross(sample, itself); math.Abs(e.Mean-mean) > e.Half {
			missed++
		}
	}
	if missed > 70 {
		t.Errorf("%d of 1000 intervals miss the mean", missed)
	}
}

func TestTailOfManyLatenciesHasSmallMargin(t *testing.T) {
	got := tailOf(1e6, 0.99, func(q float64) float64 { return 100 * q })
	if got.Value != 99 || got.Margin <= 0 || got.Margin > 0.03 {
		t.Errorf("got %v, want 99 with a margin of 0.026", got)
	}
}
