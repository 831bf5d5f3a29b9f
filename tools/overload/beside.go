package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// A heavyLoad is the requests of a scenario that runs beside light clients.
type heavyLoad struct {
	protocol string
	request  driver
	depth    int  // how many requests a connection starts together; 0 means one
	upload   bool // each request is a write of a large value

	setup  driver // a Redis request that creates the keys with one number; may be nil
	setups int

	companion driver // a Redis client of each server that runs throughout, such as a subscriber; may be nil
}

func (l heavyLoad) createKeys(ctx context.Context, r *ring) error {
	if l.setup == nil {
		return nil
	}
	loader := newCrowd(ctx, l.setup, r.addrs(draw{protocol: "redis"}), 1)
	defer loader.close()
	for range l.setups {
		if err := loader.must(ctx, 1); err != nil {
			return fmt.Errorf("create the keys: %w", err)
		}
	}
	return nil
}

// A besideResult is the measurements of a heavy load and of the light clients beside it.
type besideResult struct {
	heavy                tally
	redis, memcached     lightReport
	takeovers, memoryMiB int
}

// runBesideLight calls apply, which returns the outcomes of the heavy clients, beside three light Redis clients and
// three light memcached clients, which are spread over the servers.
func (l heavyLoad) runBesideLight(ctx context.Context, r *ring, apply func(context.Context) (tally, error)) (res besideResult, err error) {
	before, err := r.takeovers(ctx)
	if err != nil {
		return res, err
	}
	// Without this, the clients would wait for a server that has been killed.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		for ctx.Err() == nil && r.running() == nil {
			sleep(ctx, 100*time.Millisecond)
		}
	}()
	three := func(protocol string) []string { return slices.Repeat(r.addrs(draw{protocol: protocol}), 3)[:3] }
	if l.companion != nil {
		companions := newCrowd(ctx, l.companion, three("redis"), 3)
		defer companions.close()
		companions.loop(1)
	}
	stopRedis, err := startLight(ctx, "redis", three("redis"))
	if err != nil {
		return res, err
	}
	stopMemcached, err := startLight(ctx, memcachedWriter, three("memcached"))
	if err != nil {
		_, stopErr := stopRedis()
		return res, errors.Join(err, stopErr)
	}

	var loadErr, redisErr, memcachedErr error
	res.heavy, loadErr = apply(ctx)
	res.memcached, memcachedErr = stopMemcached()
	res.redis, redisErr = stopRedis()
	if err := r.running(); err != nil {
		return res, err
	}

	after, err := r.takeovers(ctx)
	if err == nil {
		res.takeovers = after - before
		res.memoryMiB, err = r.peakMiB()
	}
	return res, errors.Join(r.running(), loadErr, redisErr, memcachedErr, err)
}

// judgeLight returns the floors that the light clients miss.
func (res besideResult) judgeLight() error {
	redis, memcached := res.redis.tally(), res.memcached.tally()
	return errors.Join(
		require(redis.errors() == 0, "%d errors of light Redis clients", redis.errors()),
		require(10*memcached.errors() <= memcached.total(), "%d of %d light memcached writes have failed", memcached.errors(), memcached.total()),
	)
}

func (res besideResult) String() string {
	return fmt.Sprintf("%d takeovers, %d MiB | heavy: %v | light Redis: %v | light memcached: %v",
		res.takeovers, res.memoryMiB, res.heavy, res.redis, res.memcached)
}
