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
func (r result) judge(d draw, memoryMiB int) error {
	memory := require(r.memoryMiB <= memoryMiB, "a server took %d MiB of %d", r.memoryMiB, memoryMiB)
	if d.fault != "none" {
		return memory
	}
	floor := 0.33
	if d.basic() {
		floor = 0.5
	}
	if d.shape == "sustained" {
		floor *= min(r.offered/r.peak, 1)
	}
	unexpected := r.heavy.errors() - r.heavy.counts[overloaded]
	return errors.Join(
		memory,
		require(d.shape == "burst" || r.throughput >= floor*r.peak, "the throughput is %.2f of the peak, below %.2f", r.throughput/r.peak, floor),
		require(r.recovery <= maxRecovery, "no normal service %v after the burst", maxRecovery),
		require(r.takeovers == 0, "%d takeovers", r.takeovers),
		require(unexpected == 0, "%d errors that are not refusals", unexpected),
		require(r.light.errors() == 0, "%d errors of light clients", r.light.errors()),
	)
}

func (r result) String() string {
	text := fmt.Sprintf("peak %.0f/s, served %.0f/s (%.2f)", r.peak, r.throughput, r.throughput/r.peak)
	switch {
	case r.recovery > maxRecovery:
		text += ", no recovery"
	case r.recovery > 0:
		text += fmt.Sprintf(", normal after %.0f s", r.recovery.Seconds())
	}
	return fmt.Sprintf("%s, %d takeovers, %d MiB | heavy: %v | light: p99 %.3f s, %v",
		text, r.takeovers, r.memoryMiB, r.heavy, r.lightP99.Seconds(), r.light)
}
