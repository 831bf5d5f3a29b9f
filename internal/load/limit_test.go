package load

import (
	"testing"
	"time"
)

// The requests of a burst are refused once the predicted latency no longer fits their timeouts. A latency from before the
// limit was lowered would refuse some that can still be served.
func TestLoweredLimitPredictsALowerLatency(t *testing.T) {
	const work, took = 1600 * Write, 1600 * time.Millisecond
	for name, test := range map[string]struct{ base, inherent, want time.Duration }{
		"queueing":     {0, 0, 400 * time.Millisecond},
		"long link":    {200 * time.Millisecond, 0, 550 * time.Millisecond},
		"slow storage": {0, time.Second, time.Second},
	} {
		l := limiter{limit: work, base: test.base, tolerance: maxTolerance, round: round{peak: work}, cut: cut{inherent: test.inherent}}
		l.finish(work, 0, maxTolerance, 0, took)
		if l.limit != work/4 || l.latency != test.want {
			t.Errorf("%s: got the limit %d and the latency %v, want %d and %v", name, l.limit, l.latency, work/4, test.want)
		}
	}
}
