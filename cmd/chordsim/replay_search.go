package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/observe/proof"
	"github.com/chordkv/chord/sim"
)

// searchSeeds is how many seeds replay tries, of a virtual minute each.
const searchSeeds = 300

// searchLike looks for a simulated run that goes wrong as a real one did, and keeps its scenario.
func (a *app) searchLike(ctx context.Context, h *proof.History, wire float64) error {
	s, err := likeHistory(h)
	if err != nil {
		return err
	}
	f := seedsFlags{count: searchSeeds, first: uint64(a.randomSeed()), most: 1, verify: wire, shrink: 200, out: defaultOut}
	if err := a.seeds(ctx, s, f); err != nil || a.JSON() {
		return err
	}
	a.Printf("No run failed. Run the same command again to try other seeds.\n")
	return nil
}

// likeHistory returns a scenario in which as many processes do the same to one key, as often. Some of them die and
// stand still, as often as something happened in the ring. Others join, they are cut off from each other, and a clock
// is wrong: with less, a missing safeguard shows only after many seeds. Nothing but the answers is checked.
func likeHistory(h *proof.History) (sim.Scenario, error) {
	counts := make(map[string]int)
	first, last := h.Notes[0].At, h.Notes[0].At
	for _, n := range h.Notes {
		first, last = min(first, n.At), max(last, n.At)
		switch {
		case n.Kind == proof.Built:
			counts[sim.OpCas]++
		case n.Kind == proof.Given && n.Gone && n.Value == 0:
			counts[sim.OpDelete]++
		case n.Kind == proof.Given:
			counts[sim.OpPut]++
		case n.Begin != 0:
			counts[sim.OpGet]++
		}
	}
	span := max(last-first, time.Second)
	calm := min(max(span/time.Duration(1+len(h.Happened)), 5*time.Second), 15*time.Second)
	var text strings.Builder
	fmt.Fprintf(&text, `
name: history
nodes: %d
duration: 1m
node: {successors: 4}
churn:
  - {kind: poisson, joins: 0.1, leaves: 0.05, crashes: 0.05, off: {mean: 5s}}
faults:
  - {kind: crash, at: 2s, every: %v, for: 2s, count: 1}
  - {kind: pause, at: 4s, every: %[2]v, for: 6s, count: 1}
  - {kind: partition, at: 4s, every: 15s, for: 6s, shares: [0.6, 0.4]}
  - {kind: clock, at: 10s, for: 20s, count: 1, offset: -2s}
workload:
`, min(max(len(h.Processes), 5), 50), calm.Round(time.Second))
	counts[sim.OpPut]++ // what is read has to be written
	for _, op := range []string{sim.OpPut, sim.OpCas, sim.OpDelete, sim.OpGet} {
		if n := counts[op]; n > 0 {
			fmt.Fprintf(&text, "  - {op: %s, rate: %.1f, keys: 1, retries: 20, timeout: 30s}\n", op, min(max(float64(n)/span.Seconds(), 0.5), 20))
		}
	}
	return sim.ParseScenario("history", []byte(text.String()))
}
