package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// A scenario is a load that is too specific for a random draw from the catalog to find. Every run covers all selected
// scenarios, and draws only their order and their dimensions.
type scenario struct {
	name string // begins with the kind, as in bulk/mset
	ring ringConfig

	// The choices for each dimension. The meaning of a count depends on the scenario.
	counts, connections []int
	deadlines           []time.Duration

	// run returns its measurements, and an error if they miss a floor.
	run func(context.Context, *options, *ring, dimensions) (string, error)
}

// dimensions are the drawn input of a scenario.
type dimensions struct {
	count, connections int
	deadline           time.Duration
}

type scenarioDraw struct {
	scenario
	dimensions dimensions
}

// String returns the flags that replay the draw.
func (d scenarioDraw) String() string {
	text := fmt.Sprintf("-scenario %s -count %d -connections %d", d.name, d.dimensions.count, d.dimensions.connections)
	if d.deadlines != nil {
		text += fmt.Sprint(" -deadline ", d.dimensions.deadline)
	}
	return text
}

// selectScenarios returns the scenarios whose names begin with a prefix.
func selectScenarios(prefix string) []scenario {
	all := slices.Concat(bulkScenarios(), deadlineScenarios(), memoryScenarios(256, 2<<20), memoryScenarios(1024, 16<<20))
	return slices.DeleteFunc(all, func(s scenario) bool {
		return prefix != "all" && !strings.HasPrefix(s.name+"/", prefix+"/")
	})
}

// drawScenarios draws the order of scenarios, and the dimensions that are not fixed. Scenarios that can share a ring
// follow each other.
func drawScenarios(list []scenario, seed uint64, fixed dimensions) (draws []scenarioDraw) {
	var rings []ringConfig
	for _, s := range list {
		// A scenario's dimensions do not depend on which other scenarios are selected.
		r := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(s.name)))))
		d := dimensions{count: cmp.Or(fixed.count, pick(r, s.counts...)), connections: cmp.Or(fixed.connections, pick(r, s.connections...))}
		if s.deadlines != nil {
			d.deadline = cmp.Or(fixed.deadline, pick(r, s.deadlines...))
		}
		draws, rings = append(draws, scenarioDraw{s, d}), append(rings, s.ring)
	}
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(draws), func(i, j int) { draws[i], draws[j] = draws[j], draws[i] })
	slices.SortStableFunc(draws, func(a, b scenarioDraw) int { return slices.Index(rings, a.ring) - slices.Index(rings, b.ring) })
	return draws
}

func (o *options) scenarioDraws() []scenarioDraw {
	return drawScenarios(selectScenarios(o.scenario), o.seed, dimensions{o.count, o.fixed.connections, o.deadline})
}

// runScenarios keeps a ring until a draw needs a different one. It also replaces the ring after a failure, so that one
// fault does not fail the later draws.
func runScenarios(ctx context.Context, o *options) error {
	draws := o.scenarioDraws()
	var problems []error
	for next := 0; next < len(draws) && ctx.Err() == nil; {
		first, began := next, time.Now()
		report := func(measured string, err error) {
			verdict := "ok"
			if err != nil {
				verdict = "FAILED"
				problems = append(problems, fmt.Errorf("seed %d (%v): %s", o.seed, draws[next], strings.ReplaceAll(err.Error(), "\n", "; ")))
			}
			fmt.Printf("%2d %-7s %v | %.0f s | %s\n", next+1, verdict, draws[next], time.Since(began).Seconds(), measured)
			next, began = next+1, time.Now()
		}
		err := draws[first].ring.run(ctx, o, fmt.Sprint("scenario", first+1), func(r *ring) error {
			for failures := len(problems); len(problems) == failures && next < len(draws) && draws[next].ring == draws[first].ring; {
				report(draws[next].run(ctx, o, r, draws[next].dimensions))
			}
			return nil
		})
		switch {
		case err != nil && next == first:
			report(fmt.Sprintf("not run: %.200q", err), err)
		case err != nil:
			problems = append(problems, err)
		}
	}
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	return errors.Join(problems...)
}
