package sim

import "context"

// This file counts operations as their clients see them. A paused server cannot enforce a timeout, and executes the
// waiting requests when it resumes. The checks judge that late result, but the client has given up by then.

// await notes an operation whose client waits for the outcome.
func (c *client) await(op *Operation) {
	for len(c.waiting) > 0 && c.waiting[0].counted {
		c.waiting = c.waiting[1:]
	}
	c.waiting = append(c.waiting, op)
}

// count reports an operation that has ended, unless its client has given up.
func (c *client) count(op *Operation) {
	if op.Latency() > c.w.timeout() {
		c.giveUp(op)
	}
	if !op.counted {
		op.counted = true
		c.r.report(op)
	}
}

// giveUp reports an operation as timed out, unless it has been reported.
func (c *client) giveUp(op *Operation) {
	if op.counted {
		return
	}
	op.counted = true
	seen := &Operation{
		Number: op.Number, Workload: op.Workload, Kind: op.Kind, From: op.From, Key: op.Key, ID: op.ID, Value: op.Value, TTL: op.TTL,
		Level: op.Level, Preload: op.Preload, Begin: op.Begin, reachesCopy: op.reachesCopy,
		End: op.Begin + c.w.timeout(), Outcome: Unknown, Attempts: 1, Err: context.DeadlineExceeded,
	}
	if op.Kind == OpLookup || op.Kind == OpGet || c.w.ReadOnly {
		seen.Outcome = Failed
	}
	c.r.report(seen)
}

// countOverdue reports the operations whose timeouts have passed. That includes those that never end, because their
// server crashed before it had begun them.
func (r *runner) countOverdue() {
	for _, c := range r.clients {
		for len(c.waiting) > 0 && r.w.Now()-c.waiting[0].Begin >= c.w.timeout() {
			c.giveUp(c.waiting[0])
			c.waiting = c.waiting[1:]
		}
	}
}

// unserved counts an operation as failed because the ring has no member that could issue it. The checks do not see it.
func (c *client) unserved(preload bool) {
	now := c.r.w.Now()
	c.r.report(&Operation{Number: -1, From: -1, Workload: c.number, Kind: c.w.Op, Preload: preload, Begin: now, End: now, Attempts: 1, Outcome: Failed})
}

func (r *runner) report(op *Operation) {
	class := int32(r.s.classIndex(r.s.Workload[op.Workload].Class))
	if op.From >= 0 {
		class = r.w.hosts[op.From].seat.class
	}
	r.meter.row.count(op)
	if r.meter.covers(op) {
		r.meter.total(class, func(t *Totals) { t.count(op) })
		r.peers.count(op)
	}
	if r.observer.Counted != nil {
		op.Class = r.s.classes()[class].Name
		if owner, ok := numberOf(op.Owner.Addr); ok && int(owner) != op.From {
			op.Direct = meanRoundTrip(r.w.net.latency, op.From, int(owner))
		}
		r.observer.Counted(op)
	}
}
