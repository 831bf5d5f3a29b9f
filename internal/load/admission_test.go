package load

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

const redisTolerance = 200 * time.Millisecond

// bottleneck executes work in the order of its arrival.
type bottleneck struct {
	perCommand time.Duration
	delay      time.Duration // of the network, which any amount of work can cross at once

	mu   sync.Mutex
	free time.Time
}

func (b *bottleneck) execute(commands int) {
	b.mu.Lock()
	b.free = time.Now().Add(max(time.Until(b.free), 0) + time.Duration(commands)*b.perCommand)
	end := b.free
	b.mu.Unlock()
	time.Sleep(time.Until(end) + b.delay)
}

// crowd is a group of connections that send pipelines of writes.
type crowd struct {
	conns, depth int
	pause        time.Duration // between two runs
	at           *bottleneck

	mu                      sync.Mutex
	done                    int
	longestRun, longestWait time.Duration
}

const warmUp, measured = 30 * time.Second, 10 * time.Second

// offer runs the crowds, and measures them once the limit has settled.
func offer(a *Admission, crowds ...*crowd) {
	var all sync.WaitGroup
	from := time.Now().Add(warmUp)
	for _, c := range crowds {
		for range c.conns {
			all.Go(func() { c.connect(a, from) })
		}
	}
	all.Wait()
}

func (c *crowd) connect(a *Admission, from time.Time) {
	p := Pipeline{Client: a.NewClient(redisTolerance)}
	for time.Since(from) < measured {
		asked := time.Now()
		if postponed, _ := p.Postponed(); postponed {
			p.Wait(Patience{})
		}
		began, n := time.Now(), 0
		for ; n < c.depth; n++ {
			if verdict := p.Admit(Write, true); verdict != Execute {
				break
			}
		}
		if n == 0 {
			continue
		}
		c.at.execute(n)
		p.End()
		if since := time.Since(from); since > 0 && since <= measured {
			c.mu.Lock()
			c.done, c.longestRun, c.longestWait = c.done+n, max(c.longestRun, time.Since(began)), max(c.longestWait, began.Sub(asked))
			c.mu.Unlock()
		}
		time.Sleep(c.pause)
	}
}

// Whatever a command costs and however long the link is, the bottleneck stays busy and its queue stays short.
func TestLimitFollowsCapacity(t *testing.T) {
	for name, at := range map[string]*bottleneck{
		"cheap":     {perCommand: 100 * time.Microsecond},
		"expensive": {perCommand: 2 * time.Millisecond},
		"long link": {perCommand: 50 * time.Microsecond, delay: 400 * time.Millisecond}, // needs four times maxResting
	} {
		t.Run(name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				var a Admission
				a.SetDistance(func() time.Duration { return at.delay / 2 })
				heavy := &crowd{conns: 100, depth: 1000, at: at}
				light := &crowd{conns: 1, depth: 1, pause: 500 * time.Millisecond, at: at}
				offer(&a, heavy, light)
				if busy := time.Duration(heavy.done) * at.perCommand; busy < measured*9/10 {
					t.Errorf("the bottleneck was busy for %v of %v", busy, measured)
				}
				if limit := 2 * (at.delay + redisTolerance); heavy.longestRun > limit {
					t.Errorf("admitted work took %v, want at most %v", heavy.longestRun, limit)
				}
				// The light client gets the next room that is freed. On a long link, runs end in groups.
				if light.done == 0 || light.longestWait > at.delay+redisTolerance/2 {
					t.Errorf("the light client did %d writes, and waited for up to %v", light.done, light.longestWait)
				}
				if s := a.Stats(); !s.Overloaded || s.Refused != 0 || !a.Delaying() {
					t.Errorf("during the overload: %+v", s)
				}
				time.Sleep(3 * time.Second)
				if s := a.Stats(); s.Overloaded || s.Waiting != 0 || a.Delaying() {
					t.Errorf("after the overload: %+v", s)
				}
			})
		})
	}
}

// A slow disk is no reason to hold back an ordinary application.
func TestLatencyAloneDelaysNobody(t *testing.T) {
	for _, delay := range []time.Duration{400 * time.Millisecond, 700 * time.Millisecond, 1500 * time.Millisecond} {
		raced.Bubble(t, func(t *testing.T) {
			pool := &crowd{conns: 100, depth: 1, at: &bottleneck{delay: delay}}
			offer(new(Admission), pool)
			if pool.done == 0 || pool.longestWait > 0 {
				t.Errorf("with a latency of %v, %d writes waited for up to %v", delay, pool.done, pool.longestWait)
			}
		})
	}
}

// A limit that slow work has lowered must recover, even if the usual latency is too high for some client's timeout.
func TestLimitRecoversBesideShortTimeouts(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		slow := &crowd{conns: 100, depth: 1, at: &bottleneck{perCommand: 400 * time.Millisecond}}
		pool := &crowd{conns: 100, depth: 1, at: &bottleneck{delay: 110 * time.Millisecond}}
		var forwarding sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		forwarding.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Second) {
				a.NoteForwarded(critical / 2)
			}
		})
		offer(&a, slow)
		offer(&a, pool)
		stop()
		forwarding.Wait()
		if pool.done == 0 || pool.longestWait > 0 {
			t.Errorf("%d writes waited for up to %v", pool.done, pool.longestWait)
		}
	})
}

func TestSlowCommandsStayWithinTimeout(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		scripts := &crowd{conns: 200, depth: 1, at: &bottleneck{perCommand: 20 * time.Millisecond}}
		offer(new(Admission), scripts)
		if scripts.done == 0 || scripts.longestRun > 2*critical {
			t.Errorf("%d commands took up to %v", scripts.done, scripts.longestRun)
		}
	})
}

func TestSlowWorkDelaysNoOtherClients(t *testing.T) {
	for name, at := range map[string]*bottleneck{
		"busy tag":         {perCommand: 10 * time.Millisecond},
		"unavailable keys": {delay: 4500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				slow := &crowd{conns: 300, depth: 1, at: at}
				others := &crowd{conns: 5, depth: 20, at: &bottleneck{delay: 20 * time.Millisecond}}
				offer(new(Admission), slow, others)
				if want := 5 * 20 * int(measured/others.at.delay); others.done < want*9/10 {
					t.Errorf("the other clients did %d of %d writes", others.done, want)
				}
			})
		})
	}
}

// fill takes all room of the main lane.
func fill(a *Admission) (tickets []Ticket) {
	c := a.NewClient(redisTolerance)
	for {
		ticket, ok := c.TryAcquire(maxCost)
		if !ok {
			return tickets
		}
		tickets = append(tickets, ticket)
	}
}

func TestWaitsEnd(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		stuck, c, began := fill(&a), a.NewClient(redisTolerance), time.Now()
		if _, err := c.Await(t.Context(), Program, Program, Until(began.Add(lease/4))); !errors.Is(err, ErrOverloaded) {
			t.Errorf("at the end of the wait: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), lease/4)
		defer cancel()
		if _, err := c.Await(ctx, Program, Program, Patience{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("at the end of the context: %v", err)
		}
		ticket, err := c.Await(t.Context(), Program, Program, Patience{})
		if err != nil || time.Since(began) != 2*lease {
			t.Errorf("beside work that never ends: %v after %v", err, time.Since(began))
		}
		for _, each := range append(stuck, ticket) {
			each.Release()
		}
		if s := a.Stats(); s.Refused != 1 || s.Waiting != 0 || a.used() != (usage{dequeued: Program}) {
			t.Errorf("%+v with %+v in flight", s, a.used())
		}
	})
}

// A client gains nothing by sending its requests from many goroutines.
func TestClientsShareEqually(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		var done [2]atomic.Int64
		var all sync.WaitGroup
		at, from := &bottleneck{perCommand: 20 * time.Millisecond}, time.Now().Add(warmUp)
		for i, goroutines := range []int{30, 300} {
			c := a.NewClient(redisTolerance)
			for range goroutines {
				all.Go(func() {
					for time.Since(from) < measured {
						ticket, _ := c.Await(t.Context(), Listing, Listing, Patience{})
						at.execute(1)
						ticket.Release()
						if since := time.Since(from); since > 0 && since < measured {
							done[i].Add(1)
						}
					}
				})
			}
		}
		all.Wait()
		if few, many := done[0].Load(), done[1].Load(); few < many*9/10 {
			t.Errorf("the clients did %d and %d requests", few, many)
		}
	})
}

// An equal share among a thousand connections is one request in several seconds, which no client would call service.
func TestLightClientPassesAThousandHeavyOnes(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		at := &bottleneck{perCommand: 4 * time.Millisecond}
		heavy, light := &crowd{conns: 1000, depth: 1000, at: at}, &crowd{conns: 1, depth: 1, pause: 100 * time.Millisecond, at: at}
		offer(&a, heavy, light)
		if light.done == 0 || light.longestWait > redisTolerance/2 { // if the express lane is full, it gets the next room
			t.Errorf("the light client did %d writes, and waited for up to %v", light.done, light.longestWait)
		}
	})
}

// Stuck work can hold the main lane for a whole lease, which is longer than the timeout of memcached.
func TestLightClientsTakeTurnsInTheExpressLane(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const clients, latency = 100, 60 * time.Millisecond // too slow to widen the lane
		var a Admission
		stuck := a.NewClient(redisTolerance)
		for range minTickets {
			stuck.TryAcquire(maxCost)
		}
		heavy := a.NewClient(redisTolerance)
		_, waiting := heavy.enqueue(100*Write, 100*Write)
		time.Sleep(thinkTime)
		var running atomic.Int64
		var all sync.WaitGroup
		for range clients {
			all.Go(func() {
				c := a.NewClient(redisTolerance)
				ticket, err := c.Await(t.Context(), Write, Write, Until(time.Now().Add(lease/2)))
				if err != nil {
					t.Error(err)
					return
				}
				if n := running.Add(1); Cost(n)*Write > maxResting/64 {
					t.Errorf("%d writes are in the express lane", n)
				}
				time.Sleep(latency)
				running.Add(-1)
				ticket.Release()
			})
		}
		all.Wait()
		if len(waiting.admitted) > 0 {
			t.Error("a large request has taken the express lane")
		}
		time.Sleep(2 * lease) // admits it, which ends the queue's timer
	})
}

// A pipeline that gets only the express lane's room keeps the rest of its turn, and does not wait for the end of a lease
// if the waiter before it leaves.
func TestWaiterMovesToTheExpressLane(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		fill(&a)
		time.Sleep(thinkTime)
		var express []Ticket
		for ok := true; ok; {
			c, ticket := a.NewClient(redisTolerance), Ticket{}
			ticket, ok = c.TryAcquire(Write)
			express = append(express, ticket)
		}
		large, pipeline := a.NewClient(redisTolerance), a.NewClient(redisTolerance)
		_, first := large.enqueue(100*Write, 100*Write)
		_, second := pipeline.enqueue(Write, 100*Write)
		express[0].Cancel()
		if _, err := first.leave(context.Canceled); err == nil {
			t.Error("the large request has been admitted")
		}
		select {
		case ticket := <-second.admitted:
			if ticket.Room() > lightWork || pipeline.served != int64(ticket.Room()) {
				t.Errorf("the pipeline got the room %d, and was charged %d", ticket.Room(), pipeline.served)
			}
		default:
			t.Error("the pipeline still waits")
		}
		time.Sleep(2 * lease) // ends the queue's timer
	})
}

func TestPausingClientsStarveNobody(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		at := &bottleneck{perCommand: time.Millisecond}
		heavy, pausing := &crowd{conns: 1, depth: 1000, at: at}, &crowd{conns: 500, depth: 1, pause: 2 * thinkTime, at: at}
		offer(&a, heavy, pausing)
		// Each of the others has one turn of 1 ms in a round, and the express lane at most doubles that.
		if limit := 2 * 500 * at.perCommand; heavy.done == 0 || heavy.longestWait > limit {
			t.Errorf("the pipeline did %d writes, and waited for up to %v, want at most %v", heavy.done, heavy.longestWait, limit)
		}
	})
}

func TestSmallRequestOvertakesACrowdThatArrivedTogether(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		tickets := fill(&a)
		var waiters []*waiter
		for _, cost := range []Cost{100 * Write, 100 * Write, lightWork + Write} {
			c := a.NewClient(redisTolerance)
			_, w := c.enqueue(cost, cost)
			waiters = append(waiters, w)
		}
		for i := 0; a.Stats().Waiting == len(waiters); i++ {
			tickets[i].Cancel()
		}
		if len(waiters[2].admitted) == 0 || len(waiters[1].admitted) > 0 {
			t.Error("the small request was not admitted first")
		}
	})
}

func TestThrottleOverridesTheFloor(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		a.SetFloor(100 * Write)
		c := a.NewClient(redisTolerance)
		var tickets [10]Ticket
		for i := range tickets {
			tickets[i], _ = c.TryAcquire(10 * Write)
		}
		for range 10 { // each call at most halves the limit
			c.Throttle(tickets[0].Room())
		}
		tickets[0].Cancel()
		if _, ok := c.TryAcquire(10 * Write); ok {
			t.Error("the room of the throttled ticket was reused")
		}
		tickets[1].Cancel()
		if _, ok := c.TryAcquire(10 * Write); !ok {
			t.Error("the room of another ticket was not reused")
		}
	})
}

// A server that runs late returns late to a pipeline, which must not look like a pause of its client.
func TestLatePipelineIsNotLight(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var a Admission
		p := Pipeline{Client: a.NewClient(redisTolerance)}
		p.Admit(Write, true)
		fill(&a)
		if verdict := p.Admit(Write, true); verdict != Postpone {
			t.Fatalf("got the verdict %d", verdict)
		}
		time.Sleep(redisTolerance)
		p.End()
		fill(&a)
		time.Sleep(2 * thinkTime)
		if _, ok := p.Client.TryAcquire(Write); ok {
			t.Error("the pipeline has passed the queue")
		}
	})
}

func TestConnectionYieldsAfterItsTimeSlice(t *testing.T) {
	p := Pipeline{Client: new(Admission).NewClient(redisTolerance)}
	for range 2 {
		p.Charge(TimeSlice / 2)
		if p.MustYield() {
			t.Fatal("must yield after half of its time slice")
		}
		p.Charge(TimeSlice / 2)
		p.Admit(Write, true)
		if p.MustYield() {
			t.Fatal("must yield while it holds room that others need")
		}
		p.End()
		if !p.MustYield() {
			t.Fatal("need not yield after its time slice")
		}
		p.Yield()
	}
}
