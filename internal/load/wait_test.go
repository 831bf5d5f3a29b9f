package load

import (
	"sync"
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
	const ops, timeout = 100_000, 4500 * time.Millisecond
	raced.Bubble(t, func(t *testing.T) {
		p := Pipeline{Client: new(Admission).NewClient(minTolerance)}
		p.Admit(ops*Write, true)
		defer p.End()
		began, parts := time.Now(), p.Divide(ops, timeout)
		if p.Divide(ops, timeout) != nil {
			t.Error("the run was divided twice")
		}
		for left := ops; left > 0; time.Sleep(150 * time.Millisecond) {
			size := parts.Next(left)
			if left == ops && size > ops/100 {
				t.Errorf("the first part has %d operations", size)
			}
			left -= size
		}
		if took := time.Since(began); took >= timeout {
			t.Errorf("took %v", took)
		}
	})
}
