package env

import (
	"context"
	"sync/atomic"
	"time"
)

// pace throttles background transfers of records (for repair, sweeps and leaving), so that they do not delay clients.
type pace struct {
	Served atomic.Uint64 // number of client operations so far
	seen   atomic.Uint64 // the value of Served at the previous call of Env.Busy
	Busy   atomic.Int64  // when Env.Busy last found new client operations, in Unix nanoseconds
	paid   atomic.Int64  // when the transfers so far would end at Config.RepairRate, in Unix nanoseconds
}

const (
	// While clients are active, a server pauses after each batch of records, for restShare times as long as it and its
	// peer worked on the batch. The factor is large because many repairs run at once after a server is removed. Each
	// remaining server repairs Config.RepairArcs key ranges in parallel, and servers may share a machine.
	restShare = 19
	// While clients are active, a batch is limited to the fraction smallBatch of its maximum size, so that it does not
	// delay a client for long. Small batches make a transfer to a distant peer very slow, so the fraction grows with
	// the round-trip time, and reaches 1 at farPeer.
	smallBatch = 1. / 4
	farPeer    = 50 * time.Millisecond
)

// Busy reports whether the server has served a client within the last Config.RingTimeout.
func (e *Env) Busy() bool {
	now := e.Began.Add(e.Steady().Sub(e.Began)).UnixNano()
	served := e.Pace.Served.Load()
	seen := e.Pace.seen.Swap(served)
	if seen != served {
		e.Pace.Busy.Store(now)
		return true
	}
	return now-e.Pace.Busy.Load() <= int64(e.Config.RingTimeout)
}

// Portion is the fraction of Config.BatchRecords and Config.BatchBytes that one batch may use.
type Portion float64

// Of scales a limit by the fraction. The result is at least 1.
func (f Portion) Of(most int) int { return max(1, int(float64(f)*float64(most))) }

// Portion returns the allowed size of a batch for a peer with the given round-trip time.
func (e *Env) Portion(travel time.Duration) Portion {
	if !e.Busy() {
		return 1
	}
	return Portion(min(max(smallBatch, float64(travel)/float64(farPeer)), 1))
}

// Rest pauses after a batch of records, in order to stay within Config.RepairRate and to give clients priority. The
// arguments are the batch's total duration, that duration without the network latency, and the batch's size.
func (e *Env) Rest(ctx context.Context, took, work time.Duration, bytes int) error {
	now := e.Began.Add(e.Steady().Sub(e.Began))
	forRate := e.Pace.debt(now, bytes, e.Config.RepairRate)
	forClients := e.PauseForClients(max(took, restShare*work))
	wait := max(forRate, forClients)
	if wait <= 0 {
		return nil
	}
	return e.Runtime.Sleep(ctx, wait)
}

// PauseForClients returns how long background work should pause in favor of clients. The result is 0 if no client is
// active. Otherwise it is the requested duration, capped at Config.RingTimeout.
func (e *Env) PauseForClients(wish time.Duration) time.Duration {
	if !e.Busy() {
		return 0
	}
	return min(wish, e.Config.RingTimeout)
}

// debt accounts for a batch, and returns how long the caller must wait to stay within rate, in bytes per second. A rate
// of 0 means no limit.
func (c *pace) debt(now time.Time, bytes, rate int) time.Duration {
	if rate == 0 {
		return 0
	}
	cost := int64(float64(bytes) / float64(rate) * float64(time.Second))
	// Bound: the loop repeats only if another task has accounted for a batch.
	for {
		old := c.paid.Load()
		until := max(old, now.UnixNano()) + cost
		if c.paid.CompareAndSwap(old, until) {
			return time.Duration(until - now.UnixNano())
		}
	}
}
