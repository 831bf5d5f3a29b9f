package experiment

import (
	"math"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/chordkv/chord/sim/internal/nearestrank"
	"github.com/chordkv/chord/sim/internal/portable"
)

// tail is a high percentile of one run's latencies, in milliseconds.
//
// Such a percentile jumps in the runs in which enough operations wait for a timeout. A few seeds often include no such
// run, so their spread says nothing of the jump. Each run's slowest operations do, and Margin measures them.
type tail struct {
	Value  float64
	Margin float64 // how much higher the percentile could be, given only this run's latencies
}

// tailOf returns the q-quantile of n latencies. The margin reaches to the upper end of the distribution-free 99%
// interval, which follows from the binomial distribution of the rank. With probability q^n, all n latencies are below
// the true quantile, which we then take to be three times the largest. TestIntervalsOfSweepCover measures the result.
func tailOf(n int64, q float64, quantile func(q float64) float64) tail {
	if n == 0 {
		return tail{}
	}
	high := min(1, q+2.576*math.Sqrt(q*(1-q)/float64(n)))
	return tail{quantile(q), quantile(high) - quantile(q) + 2*quantile(1)*portable.Pow(q, float64(n))}
}

// histogramTail is tailOf for a histogram of microseconds.
func histogramTail(h *hdrhistogram.Histogram, q float64) tail {
	return tailOf(h.TotalCount(), q, func(q float64) float64 {
		return float64(nearestrank.AtRank(h, rank(h.TotalCount(), q)+1)) / 1000
	})
}

// sampleTail is tailOf for a list of nanoseconds.
func sampleTail(took []float64, q float64) tail {
	return tailOf(int64(len(took)), q, func(q float64) float64 { return milli(time.Duration(Quantile(took, q))) })
}

// widen allows for runs whose percentile is higher by its margin. By the "rule of three", n seeds can miss all of them
// if their share is up to 3/n.
func (e Estimate) widen(margins []float64) Estimate {
	if len(margins) > 0 {
		e.Half = math.Hypot(e.Half, 3*Mean(margins)/float64(e.N))
	}
	return e
}

// tailAcross is like across, for a high percentile.
func tailAcross[T any](runs []T, of func(T) tail) Estimate {
	e := across(runs, func(run T) float64 { return of(run).Value })
	return e.widen(valuesOf(runs, func(run T) float64 { return of(run).Margin }))
}
