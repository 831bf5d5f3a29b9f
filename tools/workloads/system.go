package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A system is a set of servers under test.
type system struct {
	name  string
	addrs []string
	pids  []string // of all its servers, including replicas without clients
	after command  // follows each write in the same pipeline; may be empty
	login login

	metered bool // its samples include costs
	// A Redis Cluster needs clients that route. Its addresses are those of its primaries. Each of them shares a machine
	// with replicas of the others, so that it needs as many machines as a ring.
	cluster bool
}

// clusterScheme starts the list of addresses of a Redis Cluster.
const clusterScheme = "cluster://"

// parseSystem parses NAME;ADDRESS,...[;PID,...[;COMMAND]].
func parseSystem(text string) (*system, error) {
	list := func(s string) []string { return strings.Fields(strings.ReplaceAll(s, ",", " ")) }
	var parts [4]string
	copy(parts[:], strings.SplitN(text, ";", len(parts)))
	addrs, cluster := strings.CutPrefix(parts[1], clusterScheme)
	s := &system{name: parts[0], addrs: list(addrs), pids: list(parts[2]), after: strings.Fields(parts[3]), cluster: cluster}
	if s.name == "" || len(s.addrs) == 0 {
		return nil, errors.New("a system needs a name and at least one address")
	}
	for _, pid := range s.pids {
		if _, err := strconv.ParseUint(pid, 10, 32); err != nil {
			return nil, fmt.Errorf("%q is not a process ID", pid)
		}
	}
	return s, nil
}

// connect opens n connections, spread over the addresses, and calls f concurrently for each once all are open. If
// ready is not nil, it is called first.
func (s *system) connect(n int, ready func(), f func(i int, c *conn) error) error {
	conns := make([]*conn, n)
	for i := range conns {
		c, err := s.login.dial(s.addrs[i%len(s.addrs)])
		if err != nil {
			return err
		}
		defer c.Close()
		conns[i] = c
	}
	if ready != nil {
		ready()
	}
	errs := make([]error, n)
	var clients sync.WaitGroup
	for i, c := range conns {
		clients.Go(func() { errs[i] = f(i, c) })
	}
	clients.Wait()
	return cmp.Or(errs...)
}

// write stores a dataset. It retries failed pipelines, because a workload must not run on incomplete data.
func (s *system) write(d *dataset) error {
	const attempts = 5
	writers := 1
	if d.parallel {
		writers = 16
	}
	senderOf, done, err := s.senders(false)
	defer done()
	if err != nil {
		return err
	}
	return s.connect(writers, nil, func(first int, c *conn) error {
		for i, failures := first, 0; i < d.pipelines; {
			_ = c.SetDeadline(time.Now().Add(replyTimeout)) // fails only on a closed connection
			o, err := senderOf(first, c).do(d.pipeline(i))
			if err != nil {
				return err
			}
			if o.failure == "" {
				i, failures = i+writers, 0
			} else if failures++; failures == attempts {
				return errors.New(o.failure)
			}
		}
		return nil
	})
}

// A sample is the result of one workload on one system in one round.
type sample struct {
	rate    float64 // successful operations per second
	p99     float64 // in milliseconds
	cpu     float64 // microseconds of the busiest server's CPU time per successful operation; 0 if unknown
	memory  float64 // resident MiB of the largest server at the end of the round; 0 if unknown
	failed  int
	failure string // one of the errors
	costs   costs  // per operation
}

// measure runs a workload for the given duration. The rate counts only operations that finish within that time, so a
// few slow operations at the end do not lower it. The latency and the failures cover every operation.
func (s *system) measure(w workload, clients int, duration time.Duration, seed uint64) (sample, error) {
	if w.trial != nil {
		return w.trial(s, clients, duration)
	}
	senderOf, done, err := s.senders(w.routed)
	defer done()
	if err != nil {
		return sample{}, err
	}
	if w.reset != nil {
		if err := s.write(&dataset{pipelines: 1, pipeline: func(int) []command { return []command{w.reset} }}); err != nil {
			return sample{}, err
		}
	}
	var end time.Time
	var m meter
	busiest := make(chan usage, 1)
	tallies := make([]tally, clients)
	err = s.connect(clients, func() {
		m = s.startMeter()
		before := s.usages()
		end = time.Now().Add(duration)
		time.AfterFunc(duration, func() { busiest <- highest(before, s.usages()) })
	}, func(i int, c *conn) (err error) {
		_ = c.SetDeadline(end.Add(replyTimeout)) // fails only on a closed connection
		tallies[i], err = s.drive(senderOf(i, c), w, &client{Rand: rand.New(rand.NewPCG(seed, uint64(i)))}, time.Now, end)
		return err
	})
	if err != nil {
		return sample{}, err
	}
	operations := 0
	for _, t := range tallies {
		operations += len(t.latencies) - t.failed
	}
	spent, err := m.stop(operations)
	result := summarize(tallies, duration, <-busiest)
	result.costs = spent
	return result, err
}

// A sender is a connection or a router.
type sender interface {
	do(commands []command) (outcome, error)
}

// senders returns the function that gives client i its sender. The caller must call done, even after an error.
func (s *system) senders(routed bool) (senderOf func(i int, c *conn) sender, done func(), err error) {
	if !routed && !s.cluster {
		return func(_ int, c *conn) sender { return c }, func() {}, nil
	}
	routers, conns, err := newRouters(s)
	return func(i int, _ *conn) sender { return routers[i%len(routers)] }, conns.close, err
}

// A tally records the operations of one client.
type tally struct {
	latencies []time.Duration
	inTime    int // successful operations that finished before the end of the round
	failed    int
	failure   string
}

// drive sends one operation at a time until the end of the round.
func (s *system) drive(c sender, w workload, state *client, clock func() time.Time, end time.Time) (t tally, err error) {
	for began := clock(); began.Before(end); state.done++ {
		commands := w.next(state)
		if !w.readOnly && len(s.after) > 0 && commands[0][0] != "GET" {
			commands = append(commands, s.after)
		}
		o, err := c.do(commands)
		if err != nil {
			return t, err
		}
		now := clock()
		t.latencies, began = append(t.latencies, now.Sub(began)), now
		switch {
		case o.failure != "" || w.readOnly && o.null:
			t.failed, t.failure = t.failed+1, cmp.Or(o.failure, "a key is missing")
		case now.Before(end):
			t.inTime++
		}
	}
	return t, nil
}

func summarize(tallies []tally, duration time.Duration, busiest usage) (s sample) {
	s.memory = float64(busiest.resident) / (1 << 20)
	var latencies []time.Duration
	inTime := 0
	for _, t := range tallies {
		latencies, inTime = append(latencies, t.latencies...), inTime+t.inTime
		s.failed, s.failure = s.failed+t.failed, cmp.Or(s.failure, t.failure)
	}
	if len(latencies) > 0 {
		slices.Sort(latencies)
		s.p99 = latencies[(len(latencies)*99+99)/100-1].Seconds() * 1e3
	}
	if inTime > 0 {
		s.rate, s.cpu = float64(inTime)/duration.Seconds(), busiest.cpu.Seconds()*1e6/float64(inTime)
	}
	return s
}
