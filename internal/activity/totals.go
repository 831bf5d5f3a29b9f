package activity

import (
	"sync/atomic"
	"time"
)

// Ops is a number of operations. An operation that may modify keys is a write, and every other one is a read.
type Ops struct {
	Reads, Writes int
	Failed        int // the reads and writes that have returned an error
}

// One returns the Ops of a single operation.
func One(write, failed bool) (o Ops) {
	o.Add(write, failed)
	return o
}

// Add counts one more operation.
func (o *Ops) Add(write, failed bool) {
	if write {
		o.Writes++
	} else {
		o.Reads++
	}
	if failed {
		o.Failed++
	}
}

// lifetime counts the same operations as the Tracker's seconds, but is never reset.
type lifetime struct {
	reads, writes [buckets]atomic.Uint64 // by latency
	failed        atomic.Uint64
}

// Totals counts the operations of all protocols over some period.
type Totals struct {
	Reads, Writes, Failed uint64

	latency [buckets]uint64
}

// Totals returns the operations since the Tracker has started.
func (t *Tracker) Totals() Totals {
	totals := Totals{Failed: t.lifetime.failed.Load()}
	for i := range totals.latency {
		reads, writes := t.lifetime.reads[i].Load(), t.lifetime.writes[i].Load()
		totals.Reads, totals.Writes, totals.latency[i] = totals.Reads+reads, totals.Writes+writes, reads+writes
	}
	return totals
}

// Since returns the operations that an earlier result of Tracker.Totals does not include.
func (t Totals) Since(earlier Totals) Totals {
	t.Reads, t.Writes, t.Failed = t.Reads-earlier.Reads, t.Writes-earlier.Writes, t.Failed-earlier.Failed
	for i, n := range earlier.latency {
		t.latency[i] -= n
	}
	return t
}

// Percentile returns the latency that a percentage of the operations did not exceed, or 0 if there were none.
func (t Totals) Percentile(percent uint64) time.Duration { return quantile(&t.latency, percent) }
