package realrun

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

// seeds is the number of simulated runs. Their spread shows how much of a difference is due to chance.
const seeds = 5

type action int

const (
	start action = iota
	crash
	leave
	pause
	resume
)

// step is something that happens to the server of one host.
type step struct {
	at     time.Duration
	action action
	id     ring.ServerID
}

// Recording is a simulated run, with everything that is needed to repeat it.
type Recording struct {
	history
	founders int      // the first hosts, which form the ring at time 0
	steps    [][]step // by host number, in time order
	peak     int      // most servers that ran at once
}

// Simulate records the scenario with consecutive seeds. The servers have the same positions in all of these runs. The
// function run is sim.Run, or a wrapper around it.
func Simulate(ctx context.Context, s sim.Scenario, run func(context.Context, sim.Scenario, sim.Observer) (*sim.Result, error)) ([]*Recording, error) {
	var recordings []*Recording
	var servers []ring.Server
	for range seeds {
		r := &recorder{Recording: &Recording{history: history{scenario: s}}, servers: servers, paused: map[int]bool{}}
		result, err := run(ctx, s, r.observer())
		if err != nil {
			return nil, fmt.Errorf("simulation with seed %d: %w", s.Seed, err)
		}
		if r.scattered {
			return nil, errors.New("real runs need the servers that start down to have the highest numbers; give them names in the trace instead")
		}
		if servers == nil {
			servers = r.positions()
		}
		r.keys = result.Keys
		markStale(r.ops)
		recordings = append(recordings, r.Recording)
		s.Seed++
	}
	return recordings, nil
}

// recorder fills a Recording during a simulation.
type recorder struct {
	*Recording
	servers []ring.Server // see sim.Options.Servers
	world   *sim.World    // nil while the founders start
	paused  map[int]bool  // by host number

	scattered bool // the founders are not the first hosts
}

func (r *recorder) observer() sim.Observer {
	return sim.Observer{
		Prepare: func(o *sim.Options) {
			o.Servers = r.servers
			// The event "join" comes only when a join has finished, but this hook is called when the server starts.
			events := o.Events
			o.Events = func(h *sim.Host) *node.Events {
				r.add(h, start)
				return events(h)
			}
		},
		Start: func(w *sim.World) {
			r.world, r.founders = w, len(r.steps)
			r.scattered = slices.ContainsFunc(r.steps, func(s []step) bool { return len(s) == 0 })
			for _, at := range sampleTimes(r.scenario) {
				w.At(at, func() { r.samples = append(r.samples, simulatedRPCs(w.Stats())) })
			}
		},
		Event: r.event,
		Begin: func(op *sim.Operation) { r.ops = append(r.ops, op) },
		Counted: func(op *sim.Operation) { // like a real client, it has given up on a paused server
			if op.Number >= 0 {
				r.ops[op.Number] = op
			}
		},
	}
}

func (r *recorder) event(e sim.Event) {
	switch e.Kind {
	case "crash":
		r.add(r.world.Host(e.Node), crash)
	case "leaving":
		r.add(r.world.Host(e.Node), leave)
	case sim.FaultPause, sim.FaultPause + "-end": // the event does not list the servers
		for _, h := range r.world.Hosts() {
			if h.Paused() && !r.paused[h.Number()] {
				r.add(h, pause)
			} else if !h.Paused() && r.paused[h.Number()] {
				r.add(h, resume)
			}
		}
	}
}

func (r *recorder) add(h *sim.Host, a action) {
	n, s := h.Number(), step{action: a, id: h.Identity().Process}
	if r.world != nil {
		s.at, r.peak = r.world.Now(), max(r.peak, r.world.Stats().Running)
	}
	for len(r.steps) <= n {
		r.steps = append(r.steps, nil)
	}
	r.steps[n], r.paused[n] = append(r.steps[n], s), h.Paused()
}

// positions returns the first server of each host.
func (r *recorder) positions() (servers []ring.Server) {
	for n, h := range r.world.Hosts() {
		id := ring.ServerID(h.Identity().Process)
		if n < len(r.steps) && len(r.steps[n]) > 0 {
			id = r.steps[n][0].id
		}
		servers = append(servers, ring.Server{ID: id, VNodes: r.scenario.VNodes})
	}
	return servers
}
