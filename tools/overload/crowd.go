package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
)

// A driver connects a client to a server, and sends the client's requests until the context ends or the connection
// breaks.
type driver func(ctx context.Context, c *client, addr string) error

// A crowd is a set of clients that send the same kind of request. Only one goroutine may call its methods.
type crowd struct {
	clients []*client
	turn    int          // counts the pipelines that were offered
	serial  atomic.Int64 // counts the requests that have chosen a shared key
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// A client is one connection. Requests that it cannot send yet are only counted, so a backlog takes no memory.
type client struct {
	crowd *crowd
	index int
	work  chan struct{} // signals that unsent has grown
	idle  chan struct{} // signals that the last request has finished

	mu               sync.Mutex
	unsent, inFlight int
	refill           int  // how many requests to offer whenever the client becomes idle
	pipelined        bool // requests wait in one socket, in order
	tally            tally
}

// newCrowd spreads clients over servers. The caller must close it.
func newCrowd(ctx context.Context, drive driver, addrs []string, clients int) *crowd {
	ctx, cancel := context.WithCancel(ctx)
	cr := &crowd{cancel: cancel}
	for i := range clients {
		cr.clients = append(cr.clients, &client{crowd: cr, index: i, work: make(chan struct{}, 1), idle: make(chan struct{}, 1)})
	}
	for i, c := range cr.clients {
		cr.running.Go(func() {
			for server := i; ctx.Err() == nil; server++ {
				err := drive(ctx, c, addrs[server%len(addrs)])
				c.mu.Lock()
				lost := c.inFlight
				c.tally.add(outcome{disconnected, fmt.Sprint(err)}, max(0, 1-lost)) // an idle connection counts too
				c.mu.Unlock()
				c.finish(outcome{kind: disconnected}, lost)
				sleep(ctx, 200*time.Millisecond)
			}
		})
	}
	return cr
}

// close abandons the unfinished requests, and returns the outcomes of the others.
func (cr *crowd) close() tally {
	t, _ := cr.state()
	cr.cancel()
	cr.running.Wait()
	return t
}

// state returns the outcomes so far, and the number of unfinished requests.
func (cr *crowd) state() (t tally, backlog int) {
	for _, c := range cr.clients {
		c.mu.Lock()
		t.merge(c.tally)
		backlog += c.unsent + c.inFlight
		c.mu.Unlock()
	}
	return t, backlog
}

// offer gives requests to the next client.
func (cr *crowd) offer(n int) {
	c := cr.clients[cr.turn%len(cr.clients)]
	cr.turn++
	c.mu.Lock()
	c.unsent += n
	due := c.due()
	c.mu.Unlock()
	if due {
		pace.Wake(c.work)
	}
}

// due reports whether the client should send now. Behind a long backlog in its socket, it gathers requests. The server
// sees no difference, and a system call for each request would take a quarter of the CPU time. The caller holds mu.
func (c *client) due() bool {
	const longBacklog = 64
	return c.unsent > 0 && (!c.pipelined || c.inFlight < longBacklog || c.unsent >= c.inFlight/2)
}

// pace offers requests at a rate per second, whether or not the servers keep up.
func (cr *crowd) pace(ctx context.Context, rate float64, depth int, d time.Duration) {
	const ticks = 200                        // per second
	depth = max(1, min(depth, int(rate/10))) // rarer pipelines would not amount to a rate
	// A client sends all its pipelines of one tick together, so it can as well receive them together.
	depth *= max(1, int(rate)/ticks/len(cr.clients)/depth)
	began, offered := time.Now(), 0
	for elapsed := time.Duration(0); elapsed < d && ctx.Err() == nil; {
		time.Sleep(time.Second / ticks)
		elapsed = time.Since(began)
		for ; offered+depth/2 < int(rate*elapsed.Seconds()); offered += depth {
			cr.offer(depth)
		}
	}
}

// loop makes each client send one pipeline after another. A depth of 0 ends that.
func (cr *crowd) loop(depth int) {
	for _, c := range cr.clients {
		c.mu.Lock()
		c.refill = depth
		c.unsent += depth
		c.mu.Unlock()
		pace.Wake(c.work)
	}
}

// drain waits until all requests have finished.
func (cr *crowd) drain(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for _, c := range cr.clients {
		for c.busy() {
			select {
			case <-c.idle:
			case <-ctx.Done():
				return fmt.Errorf("wait for replies: %w", ctx.Err())
			}
		}
	}
	return nil
}

// must runs n requests, and returns an error if any request of the crowd has ever failed.
func (cr *crowd) must(ctx context.Context, n int) error {
	cr.offer(n)
	if err := cr.drain(ctx); err != nil {
		return err
	}
	t, _ := cr.state()
	return require(t.errors() == 0, "%v", t)
}

func (c *client) busy() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.unsent+c.inFlight > 0
}

// take waits for unsent requests, and marks up to limit of them as in flight. It returns 0 once the context has ended.
func (c *client) take(ctx context.Context, limit int) int {
	for ctx.Err() == nil {
		c.mu.Lock()
		n := min(c.unsent, limit)
		c.unsent -= n
		c.inFlight += n
		c.mu.Unlock()
		if n > 0 {
			return n
		}
		select {
		case <-c.work:
		case <-ctx.Done():
		}
	}
	return 0
}

func (c *client) finish(o outcome, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tally.add(o, n)
	c.inFlight -= n
	switch {
	case c.pipelined && c.due():
		pace.Wake(c.work)
	case c.unsent+c.inFlight > 0:
	case c.refill > 0:
		c.unsent = c.refill
		pace.Wake(c.work)
	default:
		pace.Wake(c.idle)
	}
}
