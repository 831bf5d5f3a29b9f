package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

const (
	// A burst fits a deadline that is at least headroom times as long as the burst takes with ampleDeadline.
	headroom      = 3
	ampleDeadline = headroom * patience

	smallestBurst = 50              // requests; fewer would show nothing
	rest          = 2 * time.Second // lets admission return to the limits of an idle ring
)

// deadlineScenarios send one burst of small writes to an idle ring. The count is the number of writes.
func deadlineScenarios() (list []scenario) {
	const ms, s = time.Millisecond, time.Second
	add := func(protocol, length string, counts, connections []int, deadlines ...time.Duration) {
		list = append(list, scenario{
			name: "deadline/" + protocol + "/" + length, ring: ringWithTimeout(ampleDeadline),
			counts: counts, connections: connections, deadlines: deadlines,
			run: func(ctx context.Context, o *options, r *ring, d dimensions) (string, error) {
				return judgeBurst(d, o.count == 0, func(d dimensions) (burstResult, error) { return runBurst(ctx, o, r, protocol, d) })
			},
		})
	}
	small, large := []int{500, 1000, 2000}, []int{8000, 15_000, maxCalls}
	multiplexed, pipelined := []int{1, 1, 3}, []int{12, 200, 1000}
	add("grpc", "short", small, multiplexed, 300*ms, 500*ms, s)
	add("grpc", "long", large, multiplexed, 5*s, 10*s, 30*s)
	add("go", "short", small, multiplexed, 300*ms, 500*ms, s)
	add("go", "long", large, multiplexed, 5*s, 10*s, 30*s)
	add("redis", "short", small, pipelined, 300*ms, 500*ms, s)
	add("redis", "long", large, pipelined, 4500*ms, 10*s)
	add("memcached", "short", small, pipelined, 200*ms, 400*ms)
	add("memcached", "long", large, pipelined, 2*s, 5*s)
	return list
}

func ringWithTimeout(timeout time.Duration) ringConfig {
	return ringConfig{servers: 3, timeout: timeout}
}

type burstResult struct {
	outcomes tally
	took     time.Duration
}

// judgeBurst measures a burst with an ample deadline, and then requires that it has no error with the drawn one. If the
// burst may shrink, it does so until it fits, so that a slow machine also tests something.
func judgeBurst(d dimensions, mayShrink bool, burst func(dimensions) (burstResult, error)) (string, error) {
	var ample burstResult
	// Bound: each turn shrinks the burst by at least a quarter.
	for {
		var err error
		ample, err = burst(dimensions{d.count, d.connections, ampleDeadline})
		if err != nil || ample.outcomes.errors() > 0 {
			return fmt.Sprintf("with a deadline of %v: %v", ampleDeadline, ample.outcomes),
				errors.Join(err, fmt.Errorf("%d of %d writes have failed with a deadline of %v", ample.outcomes.errors(), d.count, ampleDeadline))
		}
		if headroom*ample.took < d.deadline || !mayShrink {
			break
		}
		d.count = int(0.75 * float64(d.count) * d.deadline.Seconds() / (headroom * ample.took.Seconds()))
		if d.count < smallestBurst {
			return "", fmt.Errorf("no burst fits the deadline on this machine: the last one took %v", ample.took)
		}
	}
	res, err := burst(d)
	measured := fmt.Sprintf("%d writes need %.3f s | with the deadline: %.3f s, %v", d.count, ample.took.Seconds(), res.took.Seconds(), res.outcomes)
	if err != nil || res.outcomes.errors() == 0 {
		return measured, err
	}
	if headroom*ample.took >= d.deadline {
		return measured, errors.New("the errors cannot be judged, because the burst needs over a third of its deadline")
	}
	return measured, fmt.Errorf("%d of %d writes have failed, although the burst fits its deadline", res.outcomes.errors(), d.count)
}

// runBurst uses r, whose timeouts are ample, unless the protocol leaves the deadline to the servers.
func runBurst(ctx context.Context, o *options, r *ring, protocol string, d dimensions) (res burstResult, err error) {
	send := func(r *ring) error {
		connections := min(d.connections, d.count)
		cr := newCrowd(ctx, burstDriver(protocol, d.deadline), r.addrs(draw{protocol: protocol}), connections)
		defer cr.close()
		warmups := min(connections, len(r.live)) // Go and gRPC clients connect on first use
		for range warmups {
			if err := cr.must(ctx, 1); err != nil {
				return fmt.Errorf("on the idle ring: %w", err)
			}
		}
		sleep(ctx, rest)
		began := time.Now()
		for i := range connections {
			cr.offer((d.count + i) / connections) // these shares add up to the count
		}
		err := cr.drain(ctx)
		res.took = time.Since(began)
		res.outcomes, _ = cr.state()
		res.outcomes.counts[succeeded] -= warmups
		return err
	}
	if d.deadline == ampleDeadline || protocol == "go" || protocol == "grpc" {
		err = send(r)
	} else {
		err = ringWithTimeout(d.deadline).run(ctx, o, fmt.Sprint(protocol, "-", d.deadline), send)
	}
	return res, err
}

func burstDriver(protocol string, deadline time.Duration) driver {
	data := newDataset("burst", 100)
	data.keys = maxCalls
	switch protocol {
	case "redis":
		return redisDriver(data.keys, "set", data.prefix+keyNumber, data.value)
	case "memcached":
		return memcachedDriver(memcachedSet, data)
	case "grpc":
		return callDriver(dialGRPC, data, func(ctx context.Context, c *grpc.ClientConn, key string, value []byte) error {
			ctx, cancel := context.WithTimeout(ctx, deadline)
			defer cancel()
			return grpcPut(ctx, c, key, value)
		})
	}
	// A chord.Client wraps this client, but cannot wait longer than the default timeout.
	dial := func(addr string) (*rpc.Client, error) {
		cfg := rpc.DefaultClientConfig(addr)
		cfg.Timeout = max(cfg.Timeout, deadline)
		return rpc.NewClient(cfg)
	}
	return callDriver(dial, data, func(ctx context.Context, c *rpc.Client, key string, value []byte) error {
		ctx, cancel := context.WithTimeout(ctx, deadline)
		defer cancel()
		op := node.Op{Kind: node.OpPut, Key: []byte(key), Value: value}
		rand.Read(op.Request[:]) // never fails
		_, err := c.Do(ctx, op)
		return err
	})
}
