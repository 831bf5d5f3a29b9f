package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A trial is one kind of recovery. It reports one or more rows.
type trial struct {
	name, summary string
	run           func(*bench, context.Context) error
}

var trials = []trial{
	{"outage", "the owner dies, and a survivor has crashed and missed 5,000 writes", (*bench).outage},
	{"catchup", "the owner is down for 10 s, under a sixth of the peak write rate", (*bench).catchUpAtSixth},
	{"catchup-half", "the same under half the peak write rate", (*bench).catchUpAtHalf},
	{"rebuild", "the owner loses its disk, under 200 writes per second", (*bench).rebuild},
	{"start", "the owner starts after kill -9", (*bench).startAfterKill},
	{"grow", "the ring grows from three servers to five, under load", (*bench).grow},
	{"grow-light", "the same under 300 writes per second, three times", (*bench).growLightly},
	{"rolling", "all servers restart in turn, under load", (*bench).rollingRestart},
	{"snapshot", "five servers are saved, and restored into three and into one", (*bench).snapshot},
}

const (
	missedWrites = 5000
	probeWrites  = 512 // end an outage; in an ordinary database, they spread over the key ranges
	lightRate    = 200 // writes per second during a rebuild
	growthRate   = 300 // writes per second in grow-light
	downtime     = 10 * time.Second
	warmup       = 2 * time.Second
)

// A bench runs one trial on one dataset.
type bench struct {
	*options
	data   dataset
	trial  string
	missed []error // the floors that were missed
}

func (b *bench) report(r row) {
	fmt.Println(r)
	if !r.floor.metBy(r.value) {
		b.missed = append(b.missed, fmt.Errorf("%s: %s, but the floor is %v", strings.TrimSpace(r.title), r.result(), r.floor))
	}
}

// A loadedRing is a running copy of a saved ring.
type loadedRing struct {
	*cluster
	peak        float64
	owner, last int // the first and the last replica of the first key
}

// onRing calls f with a ring that is in sync, and whose clients avoid the owner. It then verifies the data.
func (b *bench) onRing(ctx context.Context, d dataset, f func(context.Context, loadedRing) error) error {
	saved, err := b.saved(ctx, d)
	if err != nil {
		return err
	}
	ctx, c, err := newCluster(ctx, b.options, d, b.trial)
	if err != nil {
		return err
	}
	defer c.close()
	if err := saved.copyTo(c.dir); err != nil {
		return err
	}
	if err := c.startInSync(ctx, 0, 1, 2); err != nil {
		return fmt.Errorf("start the saved ring: %w", err)
	}
	ranges, err := c.awaitRanges(ctx)
	if err != nil {
		return err
	}
	servers := c.replicasOf(ranges, 0)
	c.avoid(servers[0])
	loadCtx, stopClients := context.WithCancel(ctx)
	err = f(loadCtx, loadedRing{c, saved.Peak, servers[0], servers[replicas-1]})
	c.clients.pause(stopClients)
	c.clients.running.Wait()
	if err != nil {
		return err
	}
	if err := c.verify(ctx); err != nil {
		return fmt.Errorf("verify the data: %w", err)
	}
	return nil
}

func (b *bench) outage(ctx context.Context) error {
	full, err := b.outageWith(ctx, b.data, row{title: "Outage", floor: atMost(3), goal: atMost(1)})
	if err != nil {
		return err
	}
	smaller := b.data
	smaller.keys /= 10
	tenth, err := b.outageWith(ctx, smaller, row{title: "Outage with a tenth of the data"})
	if err != nil {
		return err
	}
	b.report(row{title: "  difference", value: full - tenth, unit: "s", floor: atMost(1)})
	return nil
}

func (b *bench) outageWith(ctx context.Context, d dataset, result row) (seconds float64, err error) {
	err = b.onRing(ctx, d, func(ctx context.Context, r loadedRing) error {
		r.avoid(r.owner, r.last)
		r.servers[r.last].kill()
		if err := r.clients.burst(ctx, missedWrites); err != nil {
			return err
		}
		// The owner dies before the replica returns, so that it cannot repair the replica first.
		r.servers[r.owner].kill()
		r.clients.lap()
		if err := r.start(r.last); err != nil {
			return err
		}
		if err := b.await(ctx, "the replica", func(ctx context.Context) error { return r.joined(ctx, r.last) }); err != nil {
			return err
		}
		startup := r.clients.lap()
		if err := r.clients.burst(ctx, probeWrites); err != nil {
			return err
		}
		result.value, result.unit = r.clients.lap().seconds(), "s"
		result.note = fmt.Sprintf("after the replica's startup of %.2f s", startup.seconds())
		b.report(result)
		return r.start(r.owner)
	})
	return result.value, err
}

// sustained is the share of the intended write rate that the clients must reach for a result to count.
const sustained = 0.9

func (b *bench) catchUpAtSixth(ctx context.Context) error {
	return b.catchUp(ctx, 6, row{title: "In sync after 10 s down, 1/6 of the peak", floor: atMost(20)}, row{floor: atLeast(sustained)})
}

func (b *bench) catchUpAtHalf(ctx context.Context) error {
	return b.catchUp(ctx, 2, row{title: "In sync after 10 s down, 1/2 of the peak", goal: atMost(10)}, row{goal: atLeast(sustained)})
}

func (b *bench) catchUp(ctx context.Context, divisor float64, result, load row) error {
	return b.onRing(ctx, b.data, func(ctx context.Context, r loadedRing) error {
		rate := r.peak / divisor
		r.clients.steady(ctx, rate)
		sleep(ctx, warmup)
		if err := r.servers[r.owner].terminate(b.timeout); err != nil {
			return err
		}
		r.clients.lap()
		sleep(ctx, downtime)
		down := r.clients.lap()
		if err := r.startInSync(ctx, r.owner); err != nil {
			return err
		}
		back := r.clients.lap()
		result.value, result.unit = back.seconds(), "s"
		result.note = fmt.Sprintf("%d missed writes, p99 %.1f ms, %d errors", down.writes, back.p99(), down.errors+back.errors)
		b.report(result)
		load.title, load.unit = "  write rate, against the intended rate", "x"
		load.value = float64(down.writes+back.writes) / (down.seconds() + back.seconds()) / rate
		load.note = fmt.Sprintf("%.0f writes/s while down, then %.0f", down.rate(), back.rate())
		b.report(load)
		return nil
	})
}

func (b *bench) startAfterKill(ctx context.Context) error {
	return b.onRing(ctx, b.data, func(ctx context.Context, r loadedRing) error {
		r.clients.steady(ctx, r.peak/6)
		sleep(ctx, 10*time.Second) // so that the server has a log to replay
		r.servers[r.owner].kill()
		r.clients.lap()
		if err := r.startReady(ctx, r.owner); err != nil {
			return err
		}
		b.report(row{title: "Ready after kill -9", value: r.clients.lap().seconds(), unit: "s", floor: atMost(10), goal: atMost(3)})
		return nil
	})
}

func (b *bench) grow(ctx context.Context) error {
	return b.maintain(ctx, "Growing from three servers to five", addServers)
}

func addServers(ctx context.Context, r loadedRing) error {
	for i := replicas; i < maxServers; i++ {
		if err := r.startReady(ctx, i); err != nil {
			return err
		}
	}
	return r.awaitSync(ctx)
}

// growLightly measures the stalls that growth itself causes. It reports a median, because one stall of the disk can
// determine the longest write of a round.
func (b *bench) growLightly(ctx context.Context) error {
	var longest []float64
	for range 3 {
		err := b.onRing(ctx, b.data, func(ctx context.Context, r loadedRing) error {
			t, err := b.underLoad(ctx, r, growthRate, "Growing under a light load", addServers)
			longest = append(longest, t.longest.Seconds())
			return err
		})
		if err != nil {
			return err
		}
	}
	slices.Sort(longest)
	b.report(row{title: "  longest write", value: longest[1], unit: "s", floor: atMost(0.7), goal: atMost(0.1), note: fmt.Sprintf("the median of %.2f", longest)})
	return nil
}

func (b *bench) rollingRestart(ctx context.Context) error {
	return b.maintain(ctx, "Rolling restart", func(ctx context.Context, r loadedRing) error {
		for i := range replicas {
			r.avoid(i)
			if err := r.servers[i].terminate(b.timeout); err != nil {
				return err
			}
			if err := r.start(i); err != nil {
				return err
			}
			// An operator waits only for this probe, so any stricter condition could hide errors.
			err := b.await(ctx, "the restarted server", func(ctx context.Context) error { return r.probe(ctx, i, "/readyz?settled") })
			if err != nil {
				return err
			}
		}
		return r.awaitSync(ctx)
	})
}

// maintain measures a planned change under a sixth of the peak write rate.
func (b *bench) maintain(ctx context.Context, title string, change func(context.Context, loadedRing) error) error {
	return b.onRing(ctx, b.data, func(ctx context.Context, r loadedRing) error {
		_, err := b.underLoad(ctx, r, r.peak/6, title, change)
		return err
	})
}

// underLoad makes a change under a write rate, and reports its duration and the clients' errors.
func (b *bench) underLoad(ctx context.Context, r loadedRing, rate float64, title string, change func(context.Context, loadedRing) error) (tally, error) {
	r.avoid()
	r.clients.steady(ctx, rate)
	sleep(ctx, warmup)
	r.clients.lap()
	if err := change(ctx, r); err != nil {
		return tally{}, err
	}
	t := r.clients.lap()
	b.report(row{title: title, value: t.seconds(), unit: "s", note: fmt.Sprintf("%.0f writes/s, p99 %.1f ms", t.rate(), t.p99())})
	failures := row{title: "  client errors", value: float64(t.errors), floor: atMost(0)}
	if t.firstError != nil {
		failures.note = t.firstError.Error()
	}
	b.report(failures)
	return t, nil
}
