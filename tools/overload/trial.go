package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	burstDuration = 2 * time.Second
	maxRecovery   = 30 * time.Second
	largeValue    = 10_000 // bytes; see measurePeakAgain
	peakDepth     = 512    // requests in the longest pipeline of measurePeak
)

// errSlow means that the floors do not apply to a draw.
var errSlow = errors.New("a request takes over a tenth of its timeout on an idle ring")

// runTrial measures a draw on a new ring. After an error, the result contains what was measured until then.
func runTrial(ctx context.Context, o *options, d draw, name string) (res result, err error) {
	err = threeServers.run(ctx, o, name, func(r *ring) error {
		w, err := prepare(ctx, r, d, newDataset("k", d.size))
		if err != nil {
			return err
		}
		before, err := r.takeovers(ctx)
		if err != nil {
			return err
		}
		if err := checkIdle(ctx, w); err != nil {
			return err
		}
		res.peak, res.heavy, err = measurePeak(ctx, w, pipelineBytes/d.size)
		if err != nil {
			return fmt.Errorf("measure the peak: %w", err)
		}
		if d.fault == "kill" { // the victim's count disappears with it
			before, err = (&ring{live: r.live[:2]}).takeovers(ctx)
			if err != nil {
				return err
			}
		}
		loadErr := res.applyLoad(ctx, r, w, d, o.duration)
		serviceErr := await(ctx, func(ctx context.Context) error {
			probe := newCrowd(ctx, lightDrivers[d.protocol], w.addrs, 1)
			defer probe.close()
			err := probe.must(ctx, 50) // spread over the key ranges
			return require(err == nil, "no service after the load: %v", err)
		})
		if d.fault == "none" && d.shape != "burst" && d.size >= largeValue && loadErr == nil && serviceErr == nil {
			loadErr = res.measurePeakAgain(ctx, w, pipelineBytes/d.size)
		}
		after, err := r.takeovers(ctx)
		if err == nil {
			res.takeovers = after - before
			res.memoryMiB, err = r.peakMiB()
		}
		return errors.Join(loadErr, serviceErr, err)
	})
	return res, err
}

// checkIdle returns errSlow unless one of several single requests is fast.
func checkIdle(ctx context.Context, w workload) error {
	cr := newCrowd(ctx, w.request, w.addrs, 1)
	defer cr.close()
	for range 5 {
		began := time.Now()
		if err := cr.must(ctx, 1); err != nil {
			return fmt.Errorf("on the idle ring: %w", err)
		}
		if time.Since(began) < w.timeout/10 {
			return nil
		}
	}
	return errSlow
}

// measurePeak returns the best rate of six clients that wait for their replies. It lengthens their pipelines until the
// next step could reach the timeout.
func measurePeak(ctx context.Context, w workload, maxDepth int) (peak float64, t tally, err error) {
	const clients, step = 6, 8
	bystanders := newCrowd(ctx, w.request, w.addrs, w.bystanders)
	defer bystanders.close()
	for range w.bystanders {
		bystanders.offer(1)
	}
	if err := bystanders.drain(ctx); err != nil { // they are then connected
		return 0, t, err
	}
	cr := newCrowd(ctx, w.request, w.addrs, clients)
	defer cr.close()
	for depth := 1; depth <= peakDepth; depth *= step {
		began, before := time.Now(), t.counts[succeeded]
		cr.loop(min(depth, maxDepth))
		sleep(ctx, min(time.Duration(depth)*200*time.Millisecond, time.Second)) // the first step is mostly a warmup
		cr.loop(0)
		err := cr.drain(ctx)
		t, _ = cr.state()
		if err != nil {
			return peak, t, err
		}
		peak = max(peak, float64(t.counts[succeeded]-before)/time.Since(began).Seconds())
		if depth > 1 && float64(clients*depth*step) > peak*w.timeout.Seconds() {
			break
		}
	}
	return peak, t, require(peak > 0, "no request has succeeded")
}

// measurePeakAgain averages the peak from before the load with one from after it. An empty store has nothing to compact,
// so for large values the first peak is far above the rate that the ring can sustain at any load.
func (res *result) measurePeakAgain(ctx context.Context, w workload, maxDepth int) error {
	sleep(ctx, w.timeout+time.Second) // the pipelines of closed connections continue for that long
	peak, outcomes, err := measurePeak(ctx, w, maxDepth)
	if err != nil {
		return fmt.Errorf("measure the peak after the load: %w", err)
	}
	res.heavy.merge(outcomes)
	before := res.peak
	res.peak = (before + peak) / 2
	return require(peak >= before/3, "after the load, the peak is only %.2f of what it was", peak/before)
}

// applyLoad runs the heavy clients, the light clients and the fault.
func (res *result) applyLoad(ctx context.Context, r *ring, w workload, d draw, duration time.Duration) error {
	addrs := w.addrs
	if d.fault == "kill" {
		addrs = addrs[:2]
	}
	stopLight, err := startLight(ctx, d.protocol, addrs)
	if err != nil {
		return err
	}
	heavy := newCrowd(ctx, w.request, w.addrs, d.connections)
	if d.shape == "burst" {
		heavy.pace(ctx, res.peak/3, d.depth, time.Second)
		duration = burstDuration
	}
	fault := make(chan error, 1)
	go func() {
		sleep(ctx, duration/3)
		fault <- r.inject(ctx, d.fault)
	}()
	res.offered = res.peak * d.factor
	res.throughput = throughput(ctx, heavy, d, res.peak, duration)
	if d.shape == "burst" {
		res.recovery = recovery(ctx, heavy, res.peak/3, d.depth)
	}
	res.heavy.merge(heavy.close())
	report, err := stopLight()
	res.light, res.lightP99 = report.tally(), report.P99
	return errors.Join(err, <-fault)
}

// throughput applies the load of a draw, and returns the successes per second. It ignores the first quarter, in which
// the queues are still short.
func throughput(ctx context.Context, cr *crowd, d draw, peak float64, duration time.Duration) float64 {
	rate := peak * d.factor
	if d.shape == "waiting" {
		rate = 0
		cr.loop(d.depth)
	}
	cr.pace(ctx, rate, d.depth, duration/4)
	before, _ := cr.state()
	began := time.Now()
	cr.pace(ctx, rate, d.depth, duration*3/4)
	after, _ := cr.state()
	return float64(after.counts[succeeded]-before.counts[succeeded]) / time.Since(began).Seconds()
}

// recovery offers a rate, and returns when service became normal for three seconds in a row. If that does not happen in
// time, the result exceeds maxRecovery.
func recovery(ctx context.Context, cr *crowd, rate float64, depth int) (took time.Duration) {
	began := time.Now()
	for normal := 0; normal < 3 && took <= maxRecovery && ctx.Err() == nil; {
		before, _ := cr.state()
		cr.pace(ctx, rate, depth, time.Second)
		after, backlog := cr.state()
		normal++
		if after.errors() > before.errors() || float64(backlog) > max(rate, 1) {
			normal = 0
		}
		if normal <= 1 {
			took = time.Since(began)
		}
	}
	return took
}
