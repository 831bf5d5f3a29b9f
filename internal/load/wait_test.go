package load

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// rpcs sends unary RPCs on one connection, as the server admits them.
type rpcs struct {
	client     Client
	at         *bottleneck
	timeout    time.Duration
	valueBytes int
	usedMemory int // of 1 GiB
	all        sync.WaitGroup

	mu                           sync.Mutex
	served, refused, early, late int
	longestWait                  time.Duration
}

func (r *rpcs) send(t *testing.T) { r.all.Go(func() { r.call(t) }) }

func (r *rpcs) call(t *testing.T) {
	began, early := time.Now(), r.client.RefusesRPC(r.timeout, 1<<30, r.usedMemory)
	err, cost := ErrOverloaded, 5*Write+Bytes(r.valueBytes)
	var ticket Ticket
	if !early {
		ticket, err = r.client.Await(t.Context(), cost, cost, ForOperation(began, r.timeout))
	}
	waited := time.Since(began)
	if err == nil {
		r.at.execute(1)
		ticket.Release()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.longestWait = max(r.longestWait, waited)
	switch {
	case early:
		r.early++
	case err != nil:
		r.refused++
	case time.Since(began) > r.timeout:
		r.late++
	default:
		r.served++
	}
}

func (r *rpcs) resetCounts() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.served, r.refused, r.early, r.late, r.longestWait = 0, 0, 0, 0, 0
}

func TestBurstWaitsForAsLongAsItCanFinish(t *testing.T) {
	const perCommand = time.Millisecond
	for _, timeout := range []time.Duration{time.Second, 3 * time.Second, 8 * time.Second} {
		for _, fits := range []bool{true, false} {
			raced.Bubble(t, func(t *testing.T) {
				r := &rpcs{client: new(Admission).NewClient(Tolerance(UsualTimeout)), at: &bottleneck{perCommand: perCommand}, timeout: timeout}
				fitting := int(timeout * 3 / 4 / perCommand)
				count := fitting
				if !fits {
					count = fitting * 3 / 2
				}
				for range count {
					r.send(t)
				}
				r.all.Wait()
				if r.served < fitting || r.late > 0 {
					t.Errorf("of %d RPCs with a timeout of %v, %d were served in time and %d late", count, timeout, r.served, r.late)
				}
			})
		}
	}
}

// Waiting for longer would serve no additional request, and a refusal after a wait costs the server more.
func TestLastingOverloadIsRefusedEarly(t *testing.T) {
	const perCommand, timeout = 4 * time.Millisecond, 2 * time.Second
	for _, test := range []struct {
		name                   string
		valueBytes, usedMemory int
		factor                 time.Duration
	}{{"large values", 100_000, 0, 3}, {"many streams", 0, 0, 8}, {"little memory", 0, 1 << 30, 3}} {
		raced.Bubble(t, func(t *testing.T) {
			r := &rpcs{
				client: new(Admission).NewClient(Tolerance(UsualTimeout)), at: &bottleneck{perCommand: perCommand},
				timeout: timeout, valueBytes: test.valueBytes, usedMemory: test.usedMemory,
			}
			offer := func(d time.Duration) {
				for range test.factor * d / perCommand {
					r.send(t)
					time.Sleep(perCommand / test.factor)
				}
			}
			offer(2 * timeout)
			r.resetCounts()
			offer(2 * timeout)
			r.all.Wait()
			if r.served < int(2*timeout/perCommand) || r.late > 0 || r.refused > r.early/4 || r.longestWait > timeout/2 {
				t.Errorf("%s: %d served, %d late, %d refused at once and %d after up to %v",
					test.name, r.served, r.late, r.early, r.refused, r.longestWait)
			}
		})
	}
}

// If its RPCs were refused at once, the pool would send dozens for each one that is served.
func TestPoolOfWorkersIsSlowedDown(t *testing.T) {
	const workers, perCommand, timeout, roundTrip = 500, 4 * time.Millisecond, 2 * time.Second, 20 * time.Millisecond
	raced.Bubble(t, func(t *testing.T) {
		r := &rpcs{
			client: new(Admission).NewClient(Tolerance(UsualTimeout)), at: &bottleneck{perCommand: perCommand},
			timeout: timeout, valueBytes: 10_000,
		}
		end := time.Now().Add(4 * timeout)
		for range workers {
			r.all.Go(func() {
				for time.Now().Before(end) {
					r.call(t)
					time.Sleep(roundTrip)
				}
			})
		}
		time.Sleep(2 * timeout)
		r.resetCounts()
		r.all.Wait()
		if r.served < int(2*timeout/perCommand) || r.late > 0 || r.early+r.refused > 3*r.served || r.longestWait > timeout/2 {
			t.Errorf("%d served, %d late, %d refused at once and %d after up to %v", r.served, r.late, r.early, r.refused, r.longestWait)
		}
	})
}

func TestBulkRPCsDoNotWaitInVain(t *testing.T) {
	c := new(Admission).NewClient(redisTolerance)
	if !c.mayWaitInVain(time.Minute, 1<<30, 0) || c.Lane(bulkCost).mayWaitInVain(time.Minute, 1<<30, 0) {
		t.Error("only the RPCs of the main lane should wait")
	}
}

func TestMemoryLimitsWaitingRPCs(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		fill(&a)
		crowd, light := a.NewClient(redisTolerance), a.NewClient(redisTolerance)
		for range minWaitingRPCs {
			crowd.enqueue(maxCost, maxCost)
		}
		if !crowd.RefusesRPC(time.Minute, 8<<20, 0) || crowd.RefusesRPC(time.Minute, 32<<20, 0) || light.RefusesRPC(time.Minute, 8<<20, 0) {
			t.Error("only the crowd on the small server should be refused")
		}
	})
}

// The client with the short timeout uses another server, whose operations queue at the same owners.
func TestForwardedOperationsShortenTheQueue(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const shortTimeout = 400 * time.Millisecond
		var a Admission
		done := make(chan struct{})
		defer close(done)
		go func() {
			for tick := time.Tick(time.Second); ; {
				a.NoteForwarded(shortTimeout)
				select {
				case <-done:
					return
				case <-tick:
				}
			}
		}()
		slow := &crowd{conns: 200, depth: 1, at: &bottleneck{perCommand: 10 * time.Millisecond}}
		offer(&a, slow)
		if busy := time.Duration(slow.done) * slow.at.perCommand; busy < measured*9/10 || slow.longestRun > shortTimeout/2 {
			t.Errorf("%d commands took up to %v", slow.done, slow.longestRun)
		}
	})
}

// Small parts cannot cure the latency of a slow disk.
func TestBulkCommandEndsInTime(t *testing.T) {
	const ops, timeout = 20_000, 4500 * time.Millisecond
	for _, test := range []struct{ tolerance, latency, most time.Duration }{
		{minTolerance, 150 * time.Millisecond, timeout * 5 / 6},
		{maxTolerance, 150 * time.Millisecond, timeout / 3},
		{maxTolerance, 500 * time.Millisecond, timeout * 5 / 6},
	} {
		raced.Bubble(t, func(t *testing.T) {
			p := Pipeline{Client: new(Admission).NewClient(test.tolerance)}
			for range 3 {
				p.Admit(ops*Write, true)
				timed, cancel := context.WithTimeout(t.Context(), timeout)
				began, ctx := time.Now(), p.InParts(timed, ops)
				parts := TakeParts(ctx)
				if TakeParts(ctx) != nil {
					t.Error("the run was divided twice")
				}
				for left := ops; left > 0; time.Sleep(test.latency) {
					left -= parts.Next(left)
				}
				p.End()
				cancel()
				if took := time.Since(began); took > test.most || took < 2*test.latency {
					t.Errorf("%+v: took %v", test, took)
				}
			}
		})
	}
}

func TestSmallCommandsJoinABulkRun(t *testing.T) {
	p := Pipeline{Client: new(Admission).NewClient(redisTolerance)}
	defer p.End()
	for i, cost := range []Cost{bulkCost, Write, bulkCost, Write} {
		if p.Admit(cost, true) != Execute {
			t.Fatalf("command %d was postponed", i)
		}
	}
}

func TestHugeValuesRunAloneBesideAShortTimeout(t *testing.T) {
	for tolerance, want := range map[time.Duration]bool{minTolerance: false, maxTolerance: true} {
		c, cost := new(Admission).NewClient(tolerance), Bytes(16<<20)
		c.Lane(cost).TryAcquire(cost)
		if _, ok := c.Lane(cost).TryAcquire(cost); ok != want {
			t.Errorf("with a tolerance of %v, the second value was admitted: %t", tolerance, ok)
		}
	}
}

// Steady work keeps most of the room in use, but nothing has waited since an earlier burst.
func TestEarlierBurstIsNoLastingOverload(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		r := &rpcs{client: new(Admission).NewClient(Tolerance(UsualTimeout)), at: &bottleneck{delay: 80 * time.Millisecond}, timeout: 2 * time.Second}
		for turn := range 8000 {
			count := map[int]int{1000: 100, 7000: 500}[turn]
			for range count + 2 {
				r.send(t)
			}
			time.Sleep(time.Millisecond)
		}
		r.all.Wait()
		if r.early+r.refused+r.late > 0 {
			t.Errorf("%d RPCs were refused at once, %d later, and %d were late", r.early, r.refused, r.late)
		}
	})
}

func TestLanePausesAfterASlowHugeValue(t *testing.T) {
	for took, pause := range map[time.Duration]time.Duration{hugeLatency: 0, 3 * hugeLatency: 4 * hugeLatency, 9 * hugeLatency: lease} {
		raced.Bubble(t, func(t *testing.T) {
			c := new(Admission).NewClient(minTolerance)
			first, _ := c.Lane(hugeCost).TryAcquire(hugeCost)
			time.AfterFunc(took, first.Release)
			began := time.Now()
			_, err := c.Lane(hugeCost).Await(t.Context(), hugeCost, hugeCost, Patience{})
			if waited := time.Since(began); err != nil || waited != took+pause {
				t.Errorf("after a value that took %v, the next got %v after %v", took, err, waited)
			}
		})
	}
}

func TestLanePausesOnlyIfOthersHaveWaited(t *testing.T) {
	for name, test := range map[string]struct{ refused, waitsForMemory, pauses bool }{
		"lone writer":      {},
		"refused":          {refused: true, pauses: true},
		"waits for memory": {waitsForMemory: true, pauses: true},
	} {
		raced.Bubble(t, func(t *testing.T) {
			var a Admission
			a.SetMemoryQueue(func() bool { return test.waitsForMemory })
			c := a.NewClient(minTolerance)
			first, _ := c.Lane(hugeCost).TryAcquire(hugeCost)
			time.AfterFunc(3*hugeLatency, first.Release)
			if test.refused {
				if _, err := c.Lane(hugeCost).Await(t.Context(), hugeCost, hugeCost, Until(time.Now().Add(hugeLatency))); err == nil {
					t.Fatalf("%s: two huge values ran at once", name)
				}
			}
			time.Sleep(4 * hugeLatency)
			if _, admitted := c.Lane(hugeCost).TryAcquire(hugeCost); admitted == test.pauses {
				t.Errorf("%s: the next value was admitted at once: %v", name, admitted)
			}
		})
	}
}

// lateProgram sends writes as the Go client does in a program that runs late.
type lateProgram struct {
	client Client
	server *bottleneck
	all    sync.WaitGroup

	sent, refused, risky atomic.Int64
}

const lateWrite, lateTimeout, lateGrace = 2 * time.Millisecond, 4 * time.Second, 1500 * time.Millisecond

func newLateProgram() *lateProgram {
	return &lateProgram{client: new(Admission).NewClient(Tolerance(UsualTimeout)), server: &bottleneck{perCommand: lateWrite}}
}

func (l *lateProgram) write(t *testing.T, timeout time.Duration) {
	began := time.Now()
	p := ForOperation(began, timeout)
	l.client.Forecast(p)
	ticket, _ := l.client.Await(t.Context(), 5*Write, 5*Write, Patience{}) // it waits without a limit
	if late := ticket.CancelIfTooLate(p); late || l.client.TooLateToWrite(p, lateGrace) {
		ticket.Cancel()
		l.refused.Add(1)
		return
	}
	l.sent.Add(1)
	if timeout-time.Since(began) < 2*lateGrace-timeout/10 {
		l.risky.Add(1)
	}
	l.server.execute(1)
	ticket.Release()
}

// offer starts writes at an interval.
func (l *lateProgram) offer(t *testing.T, writes int, interval, timeout time.Duration) {
	for range writes {
		l.all.Go(func() { l.write(t, timeout) })
		time.Sleep(interval)
	}
}

// The first part of the burst has a shorter timeout than the rest needs, and other writes trickle in.
func TestLateProgramSendsItsBurst(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		l := newLateProgram()
		l.offer(t, int(lateTimeout*3/4/lateWrite), 0, lateTimeout)
		time.Sleep(lateWrite)
		l.offer(t, int(2*lateTimeout/lateWrite), 0, 5*lateTimeout)
		l.offer(t, 100, lateTimeout/100, 5*lateTimeout)
		l.all.Wait()
		if n := l.refused.Load(); n > 0 {
			t.Errorf("%d writes were refused", n)
		}
	})
}

func TestLateProgramKeepsTimeUnderOverload(t *testing.T) {
	const capacity = int(lateTimeout / lateWrite) // for each timeout
	raced.Bubble(t, func(t *testing.T) {
		l := newLateProgram()
		l.offer(t, 9*capacity, lateWrite/3, lateTimeout)
		l.all.Wait()
		if l.risky.Load() > 0 || int(l.sent.Load()) < 3*capacity {
			t.Errorf("growing queue: %d writes were sent, %d of them with little time left", l.sent.Load(), l.risky.Load())
		}
	})
	raced.Bubble(t, func(t *testing.T) {
		l, end := newLateProgram(), time.Now().Add(3*lateTimeout)
		for range capacity * 9 / 20 {
			l.all.Go(func() {
				for time.Now().Before(end) {
					l.write(t, lateTimeout)
					time.Sleep(lateWrite)
				}
			})
		}
		time.Sleep(lateTimeout + lateWrite) // until then, it could be a burst
		l.risky.Store(0)
		l.all.Wait()
		if n := l.risky.Load(); n > 0 {
			t.Errorf("pool of workers: %d writes were sent with little time left", n)
		}
	})
}

// A burst would take several timeouts. It has stopped growing when its oldest writes have waited for half of theirs.
func TestBurstThatCannotFitKeepsHalfOfTheTimeout(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		l := newLateProgram()
		var late atomic.Int64
		const writes = int(3 * lateTimeout / lateWrite)
		for range writes {
			l.all.Go(func() {
				began := time.Now()
				l.client.Forecast(ForOperation(began, lateTimeout))
				ticket, _ := l.client.Await(t.Context(), 5*Write, 5*Write, Patience{})
				if ticket.CancelIfTooLate(ForOperation(began, lateTimeout)) {
					return
				}
				if time.Since(began) > lateTimeout/2 {
					late.Add(1)
				}
				l.server.execute(1)
				ticket.Release()
			})
			time.Sleep(lateTimeout * 2 / 5 / time.Duration(writes))
		}
		l.all.Wait()
		if n := late.Load(); n > 0 {
			t.Errorf("%d writes were sent with less than half of their timeout left", n)
		}
	})
}
