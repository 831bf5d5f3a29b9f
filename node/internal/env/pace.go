package env

import (
	"context"
	"sync/atomic"
	"time"
)

// pace throttles background transfers of records (for repair, sweeps and leaving). They run at full speed until the
// operations of this server's clients take longer than usual. Each batch is then followed by a pause; see latencies.
type pace struct {
	Served atomic.Uint64 // number of client operations so far
	seen   atomic.Uint64 // the value of Served at the previous call of Env.Busy
	busy   atomic.Int64  // when Env.Busy last found new client operations, in Unix nanoseconds
	paid   atomic.Int64  // when the transfers so far would end at Config.RepairRate, in Unix nanoseconds

	sampled   atomic.Int64 // the last Stamp that Env.Sample has returned
	latencies latencies
	turns     turns
}

const (
	// sampleInterval is the shortest time between two client operations whose latency is measured.
	sampleInterval = time.Millisecond
	// While clients are delayed, a batch is limited to the fraction smallBatch of its maximum size, so that it does not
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
		e.Pace.busy.Store(now)
		return true
	}
	return now-e.Pace.busy.Load() <= int64(e.Config.RingTimeout)
}

// ClientsDelayed reports whether transfers have recently made client operations slower than usual.
func (e *Env) ClientsDelayed() bool { return e.Pace.latencies.anyDelayed(e.stamp()) }

// Portion is the fraction of Config.BatchRecords and Config.BatchBytes that one batch may use.
type Portion float64

// Of scales a limit by the fraction. The result is at least 1.
func (f Portion) Of(most int) int { return max(1, int(float64(f)*float64(most))) }

// Portion returns the allowed size of a batch for a peer with the given round-trip time.
func (e *Env) Portion(travel time.Duration) Portion {
	if e.Pace.latencies.restFactor(e.stamp()) == 0 {
		return 1
	}
	return Portion(min(max(smallBatch, float64(travel)/float64(farPeer)), 1))
}

// Stamp is the time since the server's start. It is positive, so that 0 can stand for no time.
type Stamp time.Duration

func (e *Env) stamp() Stamp { return Stamp(max(e.Steady().Sub(e.Began), 1)) }

// Sample is called when a client operation starts. Unless the result is 0, the caller passes it to Sampled when the
// operation has succeeded.
func (e *Env) Sample() Stamp {
	now := e.stamp()
	if time.Duration(int64(now)-e.Pace.sampled.Load()).Abs() < sampleInterval {
		return 0
	}
	e.Pace.sampled.Store(int64(now))
	return now
}

// Sampled records the latency of a client operation.
func (e *Env) Sampled(began Stamp) { e.Pace.latencies.observe(began, e.stamp()) }

// InTurn runs f, which sends a batch of a long copy and rests. At most Config.RepairArcs such calls run at a time. While
// clients are delayed, only one does, because other transfers would fill its pauses.
func (e *Env) InTurn(ctx context.Context, f func() error) error {
	t := new(turn)
	update := func(change func(*turn, int) []func()) {
		limit := e.Config.RepairArcs
		if e.ClientsDelayed() {
			limit = 1
		}
		for _, wake := range change(t, limit) {
			wake()
		}
	}
	err := e.Runtime.Await(ctx, func(wake func()) {
		t.wake = wake
		update(e.Pace.turns.join)
	})
	if err == nil {
		err = f()
	}
	update(e.Pace.turns.leave)
	return err
}

// BeginBatch marks the start of the work on a batch of records. The caller must pass the result to EndBatch.
func (e *Env) BeginBatch() Stamp {
	e.Pace.latencies.beginBatch()
	return e.stamp()
}

// EndBatch marks the end of the work on a batch, and returns its duration.
func (e *Env) EndBatch(began Stamp) time.Duration {
	now := e.stamp()
	e.Pace.latencies.endBatch(now)
	return time.Duration(max(now-began, 0))
}

// Rest pauses after a batch of records, in order to stay within Config.RepairRate and to relieve delayed clients. The
// arguments are the batch's duration and the number of bytes that it has sent over the network.
func (e *Env) Rest(ctx context.Context, took time.Duration, bytes int) error {
	now := e.Began.Add(e.Steady().Sub(e.Began))
	forRate := e.Pace.debt(now, bytes, e.Config.RepairRate)
	forClients := min(time.Duration(e.Pace.latencies.restFactor(e.stamp())*float64(took)), e.Config.RingTimeout)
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
	if rate == 0 || bytes == 0 {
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
