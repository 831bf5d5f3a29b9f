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
	client  Client
	at      *bottleneck
	timeout time.Duration
	all     sync.WaitGroup

	mu                           sync.Mutex
	served, refused, early, late int
	longestWait                  time.Duration
}

func (r *rpcs) send(t *testing.T) {
	r.all.Go(func() {
		began, early := time.Now(), r.client.RefusesRPC(r.timeout, 1<<30)
		err := ErrOverloaded
		var ticket Ticket
		if !early {
			ticket, err = r.client.Await(t.Context(), 5*Write, 5*Write, ForOperation(began, r.timeout))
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
	})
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
	raced.Bubble(t, func(t *testing.T) {
		r := &rpcs{client: new(Admission).NewClient(Tolerance(UsualTimeout)), at: &bottleneck{perCommand: perCommand}, timeout: timeout}
		offer := func(d time.Duration) {
			for range 3 * d / perCommand {
				r.send(t)
				time.Sleep(perCommand / 3)
			}
		}
		offer(2 * timeout)
		r.mu.Lock()
		r.served, r.refused, r.early, r.late, r.longestWait = 0, 0, 0, 0, 0
		r.mu.Unlock()
		offer(2 * timeout)
		r.all.Wait()
		if r.served < int(2*timeout/perCommand) || r.late > 0 || r.refused > r.early/4 || r.longestWait > timeout/2 {
			t.Errorf("%d served, %d late, %d refused at once and %d after up to %v", r.served, r.late, r.early, r.refused, r.longestWait)
		}
	})
}

func TestMemoryLimitsWaitingRPCs(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		fill(&a)
		crowd, light := a.NewClient(redisTolerance), a.NewClient(redisTolerance)
		for range minWaitingRPCs {
			crowd.enqueue(maxCost, maxCost)
		}
		if !crowd.RefusesRPC(time.Minute, 8<<20) || crowd.RefusesRPC(time.Minute, 32<<20) || light.RefusesRPC(time.Minute, 8<<20) {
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
	for took, pause := range map[time.Duration]time.Duration{hugeLatency: 0, 3 * hugeLatency: 2 * hugeLatency} {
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

// A program that runs late sends the writes of a burst. Under lasting overload, it refuses those that could time out.
func TestLateProgramTellsBurstFromOverload(t *testing.T) {
	const perWrite, timeout, grace = 2 * time.Millisecond, 4 * time.Second, 1500 * time.Millisecond
	for name, test := range map[string]struct {
		writes   int
		interval time.Duration
	}{
		"burst":    {int(timeout * 3 / 4 / perWrite), 0},
		"overload": {int(3 * 3 * timeout / perWrite), perWrite / 3},
	} {
		raced.Bubble(t, func(t *testing.T) {
			client, server := new(Admission).NewClient(Tolerance(UsualTimeout)), &bottleneck{perCommand: perWrite}
			var all sync.WaitGroup
			var sent, risky atomic.Int64
			for range test.writes {
				all.Go(func() {
					began := time.Now()
					ticket, _ := client.Await(t.Context(), 5*Write, 5*Write, Patience{}) // it waits without a limit
					if client.TooLateToWrite(ForOperation(began, timeout), grace) {
						ticket.Cancel()
						return
					}
					sent.Add(1)
					if timeout-time.Since(began) < 2*grace-timeout/10 {
						risky.Add(1)
					}
					server.execute(1)
					ticket.Release()
				})
				time.Sleep(test.interval)
			}
			all.Wait()
			if burst := test.interval == 0; burst && int(sent.Load()) < test.writes || !burst && (risky.Load() > 0 || int(sent.Load()) < test.writes/3) {
				t.Errorf("%s: %d of %d writes were sent, %d of them with little time left", name, sent.Load(), test.writes, risky.Load())
			}
		})
	}
}
