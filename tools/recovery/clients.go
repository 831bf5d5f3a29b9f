package main

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	writers = 8
	// pipelineRate is the most pipelines per second that a writer sends under a steady load.
	pipelineRate = 25
)

// clients write to a database, and remember what was acknowledged. Each writer has its own keys, so the last
// acknowledged write of a key is known. Only one of load, burst and steady may run at a time.
type clients struct {
	options *options
	data    dataset
	running sync.WaitGroup // the writers of steady

	gate   sync.RWMutex // locked for reading while a pipeline is in flight
	addrs  []string
	paused time.Duration // total time in pause, by which the writers' schedules shift

	mu       sync.Mutex
	serial   int
	acked    map[int]int    // the last acknowledged serial number of each overwritten key
	doubtful map[write]bool // an attempt has failed, and may still take effect after later writes
	tally    tally
}

// A tally describes what the clients experienced during a period.
type tally struct {
	began, ended time.Time
	writes       int
	latencies    []time.Duration // of the pipelines of steady
	longest      time.Duration   // of those pipelines, from when it was sent
	errors       int
	firstError   error
}

func (t tally) seconds() float64 { return t.ended.Sub(t.began).Seconds() }

func (t tally) rate() float64 { return float64(t.writes) / t.seconds() }

// p99 returns milliseconds. Without a sample, the result is NaN, which meets no limit.
func (t tally) p99() float64 {
	if len(t.latencies) == 0 {
		return math.NaN()
	}
	slices.Sort(t.latencies)
	return t.latencies[(len(t.latencies)*99+99)/100-1].Seconds() * 1e3
}

func newClients(o *options, d dataset) *clients {
	return &clients{options: o, data: d, acked: make(map[int]int), doubtful: make(map[write]bool)}
}

// lap ends the current period and starts the next one.
func (c *clients) lap() tally {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.tally
	t.ended = time.Now()
	c.tally = tally{began: t.ended}
	return t
}

// pause calls f while no write is in flight.
func (c *clients) pause(f func()) {
	c.gate.Lock()
	defer c.gate.Unlock()
	began := time.Now()
	f()
	c.paused += time.Since(began)
}

// now returns the time on a clock that stops during pauses.
func (c *clients) now() time.Time {
	c.gate.RLock()
	defer c.gate.RUnlock()
	return time.Now().Add(-c.paused)
}

// use moves the writers to other servers, as a load balancer drains its connections.
func (c *clients) use(addrs ...string) { c.pause(func() { c.addrs = addrs }) }

// draw returns new writes to random keys of a writer.
func (c *clients) draw(writer, n int) []write {
	c.mu.Lock()
	defer c.mu.Unlock()
	writes := make([]write, n)
	for i := range writes {
		c.serial++
		r := rand.NewPCG(uint64(c.serial), 2).Uint64()
		writes[i] = write{writer + writers*int(r%uint64(c.data.keys/writers)), c.serial}
	}
	return writes
}

// send repeats a pipeline until it succeeds.
func (c *clients) send(ctx context.Context, writer int, conn *conn, writes []write) error {
	return c.options.await(ctx, "a successful write", func(ctx context.Context) error {
		c.gate.RLock()
		defer c.gate.RUnlock()
		err := conn.set(ctx, c.addrs[writer%len(c.addrs)], c.data, writes)
		c.record(writes, err)
		return err
	})
}

func (c *clients) record(writes []write, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, w := range writes {
		if err != nil {
			c.doubtful[w] = true
		} else if w.serial > 0 {
			c.acked[w.key] = w.serial
		}
	}
	if err != nil {
		c.tally.errors++
		c.tally.firstError = cmp.Or(c.tally.firstError, err)
		return
	}
	c.tally.writes += len(writes)
}

// allows reports whether a key may have a value. The writers must have stopped.
func (c *clients) allows(key int, value []byte) bool {
	digits, _, _ := bytes.Cut(value, []byte(":"))
	serial, _ := strconv.Atoi(string(digits)) // a malformed value fails the comparison
	w := write{key, serial}
	return (serial == c.acked[key] || c.doubtful[w]) && bytes.Equal(value, c.data.appendValue(nil, w))
}

// flood makes a number of writes as fast as possible. The function next returns n of them, from the given index on.
func (c *clients) flood(ctx context.Context, total int, next func(writer, from, n int) []write) error {
	step := min(c.data.pipeline(), total/writers)
	errs := make([]error, writers)
	var all sync.WaitGroup
	for i := range writers {
		all.Go(func() {
			var conn conn
			defer conn.close()
			for from := i * step; from < total && errs[i] == nil; from += writers * step {
				errs[i] = c.send(ctx, i, &conn, next(i, from, min(step, total-from)))
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}

// load writes every key once.
func (c *clients) load(ctx context.Context) error {
	return c.flood(ctx, c.data.keys, func(_, from, n int) []write {
		writes := make([]write, n)
		for i := range writes {
			writes[i].key = from + i
		}
		return writes
	})
}

// burst overwrites random keys.
func (c *clients) burst(ctx context.Context, total int) error {
	return c.flood(ctx, total, func(writer, _, n int) []write { return c.draw(writer, n) })
}

// steady starts to overwrite random keys at a fixed rate per second, until the context ends.
func (c *clients) steady(ctx context.Context, rate float64) {
	size := math.Ceil(rate / writers / pipelineRate)
	interval := time.Duration(size * writers / rate * float64(time.Second))
	for i := range writers {
		c.running.Go(func() {
			var conn conn
			defer conn.close()
			for due := c.now().Add(interval * time.Duration(i) / writers); ctx.Err() == nil; due = due.Add(interval) {
				// A pipeline that had to wait for its predecessor counts from when it was due. Otherwise a stall would
				// spoil only one sample.
				began := due
				if early := due.Sub(c.now()); early > 0 {
					sleep(ctx, early)
					began = c.now()
				}
				sent := c.now()
				_ = c.send(ctx, i, &conn, c.draw(i, int(size))) // the tally has the error
				ended := c.now()
				c.mu.Lock()
				c.tally.latencies = append(c.tally.latencies, ended.Sub(began))
				c.tally.longest = max(c.tally.longest, ended.Sub(sent))
				c.mu.Unlock()
			}
		})
	}
}
