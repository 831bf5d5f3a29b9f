package main

import (
	"errors"
	"fmt"
	"time"
)

// A result is the measurements of one draw.
type result struct {
	peak, throughput     float64       // successful requests per second
	offered              float64       // requests per second, in the shape sustained
	recovery             time.Duration // 0 without a burst
	takeovers, memoryMiB int
	heavy, light         tally
	lightP99             time.Duration
}

// judge returns the floors that the result misses.
func (res result) judge(d draw, memoryMiB int) error {
	memory := require(res.memoryMiB <= memoryMiB, "a server took %d MiB of %d", res.memoryMiB, memoryMiB)
	if d.fault != "none" {
		return memory
	}
	floor := 0.33
	if d.basic() {
		floor = 0.5
	}
	if d.shape == "sustained" {
		floor *= min(res.offered/res.peak, 1)
	}
	unexpected := res.heavy.errors() - res.heavy.counts[overloaded]
	return errors.Join(
		memory,
		require(d.shape == "burst" || res.throughput >= floor*res.peak, "the throughput is %.2f of the peak, below %.2f", res.throughput/res.peak, floor),
		require(res.recovery <= maxRecovery, "no normal service %v after the burst", maxRecovery),
		require(res.takeovers == 0, "%d takeovers", res.takeovers),
		require(unexpected == 0, "%d errors that are not refusals", unexpected),
		require(res.light.errors() == 0, "%d errors of light clients", res.light.errors()),
	)
}

func (res result) String() string {
	text := fmt.Sprintf("peak %.0f/s, served %.0f/s (%.2f)", res.peak, res.throughput, res.throughput/res.peak)
	switch {
	case res.recovery > maxRecovery:
		text += ", no recovery"
	case res.recovery > 0:
		text += fmt.Sprintf(", normal after %.0f s", res.recovery.Seconds())
	}
	return fmt.Sprintf("%s, %d takeovers, %d MiB | heavy: %v | light: p99 %.3f s, %v",
		text, res.takeovers, res.memoryMiB, res.heavy, res.lightP99.Seconds(), res.light)
}
