// Package nearestrank defines the latency percentiles of the simulator and its reports.
package nearestrank

import "github.com/HdrHistogram/hdrhistogram-go"

// Percentile returns the nearest-rank p-th percentile, as the upper end of its bucket. It returns 0 if h is empty.
func Percentile(h *hdrhistogram.Histogram, p int64) int64 {
	return AtRank(h, (p*h.TotalCount()+99)/100)
}

// AtRank is like Percentile, for the value whose rank is given. The smallest value has rank 1.
func AtRank(h *hdrhistogram.Histogram, rank int64) int64 {
	n := h.TotalCount()
	if n == 0 {
		return 0
	}
	// The histogram rounds a rank instead of taking its ceiling, so ask for the percentile of a whole rank.
	return h.ValueAtPercentile(100 * float64(rank) / float64(n))
}
