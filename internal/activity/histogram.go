package activity

import (
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// Each doubling of the latency is divided into 1<<stepBits buckets, so a quantile is accurate to about 6%.
	stepBits = 3
	steps    = 1 << stepBits
	buckets  = 25 * steps // the last one ends at 134 s
)

// histogram counts operations by their latency in microseconds.
type histogram [buckets]atomic.Uint32

func (h *histogram) reset() {
	for i := range h {
		if h[i].Load() != 0 {
			h[i].Store(0)
		}
	}
}

func bucketOf(took time.Duration) int {
	micros := uint64(max(took.Microseconds(), 0))
	shift := max(bits.Len64(micros)-stepBits-1, 0)
	return min(shift*steps+int(micros>>shift), buckets-1)
}

// middleOf returns the latency in the middle of a bucket.
func middleOf(bucket int) time.Duration {
	shift := max(bucket/steps-1, 0)
	width := time.Microsecond << shift
	return time.Duration(bucket-shift*steps)*width + width/2
}

// quantile returns the latency that the given percentage of the operations did not exceed, or 0 if there were none.
func quantile(counts *[buckets]uint64, percent uint64) time.Duration {
	var total, seen uint64
	for _, n := range counts {
		total += n
	}
	for bucket, n := range counts {
		if seen += n; n > 0 && 100*seen >= percent*total {
			return middleOf(bucket)
		}
	}
	return 0
}
