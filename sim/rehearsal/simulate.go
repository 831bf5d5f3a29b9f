package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

const (
	// A ring of up to smallRing servers is simulated with smallRuns seeds, and a larger one with largeRuns.
	smallRing, smallRuns, largeRuns = 50, 5, 2
	// probes is the number of simulated clients. Each writes one key, pauses, and writes the key again.
	probes, probePause, retryPause = 24, 100 * time.Millisecond, 50 * time.Millisecond
	attemptTimeout                 = 5 * time.Second
	// The clients run for warmup before the event, and for aftermath after it.
	warmup, aftermath = 2 * time.Second, 4 * time.Second
	// patience is how long a client waits for one write, and how long the ring may take to settle.
	patience = 2 * time.Minute
)

// trial is an event for the simulator.
type trial struct {
	affected  []int         // servers that the event stops, as indexes of Ring.Servers
	together  bool          // they stop at the same time
	newcomers []ring.Server // servers that the event starts
	// act causes the event. It gets the hosts of the affected servers, followed by those of the newcomers.
	act func(w *sim.World, hosts []*sim.Host) error
}

// simulate runs a trial several times, and returns the longest time in seconds for which a client waited. Expected is
// the median of the runs, and High is their maximum. High is +Inf if a client gave up, and NaN if no key that keeps its
// quorum is affected. Low is 0, because a real client may not use the affected keys.
func (m *model) simulate(ctx context.Context, t trial) (Span, error) {
	var servers []ring.Server // by host number
	var hosts []int           // numbers of the hosts for t.act
	for i, s := range m.members {
		if slices.Contains(t.affected, i) {
			hosts = append(hosts, len(servers))
		}
		if !m.Servers[i].Down {
			servers = append(servers, s)
		}
	}
	initial := len(servers)
	for _, s := range t.newcomers {
		hosts, servers = append(hosts, len(servers)), append(servers, s)
	}
	keys := probeKeys(m.place(servers, nil), hosts, t.together)
	if len(keys) == 0 {
		return Span{0, unknown, unknown}, nil
	}
	waits := make([]float64, smallRuns)
	if len(servers) > smallRing {
		waits = waits[:largeRuns]
	}
	for i := range waits {
		w, err := sim.New(m.options(servers, sim.NewRand(m.seed, "simulation", i).Uint64()))
		if err != nil {
			return Span{}, err
		}
		r := &run{w: w, random: w.Rand("clients")}
		err = r.perform(ctx, initial, keys, func() error {
			chosen := make([]*sim.Host, len(hosts))
			for k, number := range hosts {
				chosen[k] = w.Host(number)
			}
			return t.act(w, chosen)
		}, len(servers))
		if err = errors.Join(err, w.Close()); err != nil {
			return Span{}, fmt.Errorf("simulation: %w", err)
		}
		waits[i] = r.longest
	}
	slices.Sort(waits)
	return Span{0, waits[len(waits)/2], waits[len(waits)-1]}, nil
}

// waitText formats a result of simulate.
func waitText(s Span) string {
	switch {
	case math.IsNaN(s.High):
		return "for an unknown time"
	case math.IsInf(s.High, 1):
		return "more than " + duration(patience.Seconds())
	}
	return "up to " + duration(s.High)
}

func (m *model) options(servers []ring.Server, seed uint64) sim.Options {
	o := sim.DefaultOptions()
	o.Seed, o.Servers, o.Config, o.SyncLatency = seed, servers, m.config(), m.SyncLatency
	// The clients measure elections. The effect of larger quorums is calculated, and there is little data to copy.
	o.Config.WriteQuorum, o.Config.ReadQuorum, o.Config.RepairRate = 0, 0, 0
	o.Latency = sim.UniformLatency{Min: m.RoundTrip / 4, Max: m.RoundTrip * 3 / 4}
	if m.GossipPace > 0 {
		o.Gossip = sim.PacedGossip(m.GossipPace)
		o.Gossip.On = true
	}
	return o
}

// probeKeys returns keys in different key ranges that the given servers own. If those servers fail together, it omits
// the ranges that lose their quorum.
func probeKeys(p *placement, servers []int, together bool) (keys [][]byte) {
	given, taken := make([]bool, p.servers), map[int]bool{}
	for _, s := range servers {
		given[s] = true
	}
	for n := 0; n < 20*len(p.nodes) && len(keys) < probes; n++ {
		key := fmt.Appendf(nil, "probe-%d", n)
		i := p.rangeOf(ring.Hash(key))
		if set := p.sets[i]; given[set[0]] && !taken[i] && (!together || len(survivors(set, given)) >= majority(len(set))) {
			keys, taken[i] = append(keys, key), true
		}
	}
	return keys
}

// run is one simulation of a trial.
type run struct {
	w      *sim.World
	random *sim.Rand

	begun, over bool    // the event
	active      int     // tasks that have not finished
	longest     float64 // seconds that a write has taken
}

// perform starts a ring with the first hosts, and causes an event while clients write the keys.
func (r *run) perform(ctx context.Context, initial int, keys [][]byte, event func() error, hosts int) (err error) {
	if err := r.w.Bootstrap(initial); err != nil {
		return err
	}
	for range hosts - initial {
		r.w.AddHost()
	}
	r.active = len(keys) + 1
	for _, key := range keys {
		r.w.Go(func() { r.client(key) })
	}
	r.w.Go(func() {
		r.w.Sleep(warmup + r.jitter(time.Second))
		r.begun = true
		err = event()
		r.w.Sleep(aftermath)
		r.over = true
		r.active--
	})
	for r.active > 0 {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := r.w.Run(r.w.Now() + probePause); err != nil {
			return err
		}
	}
	return err
}

func (r *run) jitter(most time.Duration) time.Duration {
	return time.Duration(r.random.Float64() * float64(most))
}

// client writes a key until the event is over. It retries at random servers until an attempt succeeds.
func (r *run) client(key []byte) {
	for r.w.Sleep(r.jitter(probePause)); !r.over; r.w.Sleep(probePause) {
		began, waited := r.w.Now(), math.Inf(1)
		for ; r.w.Now()-began < patience; r.w.Sleep(retryPause) {
			if r.write(key) {
				waited = (r.w.Now() - began).Seconds()
				break
			}
		}
		if r.begun {
			r.longest = max(r.longest, waited)
		}
	}
	r.active--
}

func (r *run) write(key []byte) (done bool) {
	ready := readyHosts(r.w, r.random.IntN(len(r.w.Hosts())), 1)
	if len(ready) == 0 {
		return false
	}
	_ = ready[0].Call(func() { // if the server stops meanwhile, done stays false
		ctx, cancel := r.w.WithTimeout(context.Background(), attemptTimeout)
		defer cancel()
		_, err := ready[0].Process().Do(ctx, node.Op{Kind: node.OpPut, Key: key, Value: key})
		done = err == nil
	})
	return done
}

// readyHosts returns up to n hosts whose servers are members of the ring, starting the search at a host number.
func readyHosts(w *sim.World, from, n int) (ready []*sim.Host) {
	hosts := w.Hosts()
	for i := 0; i < len(hosts) && len(ready) < n; i++ {
		if h := hosts[(from+i)%len(hosts)]; h.Ready() {
			ready = append(ready, h)
		}
	}
	return ready
}

// enter starts a simulated server, and waits until it has joined and all replicas are in sync.
func enter(w *sim.World, h *sim.Host) error {
	if err := h.Join(readyHosts(w, 0, 3)...); err != nil {
		return err
	}
	unsettled := func(h *sim.Host) bool {
		if !h.Running() {
			return false
		}
		status := h.Process().Status()
		return status.Repair.Held > 0 || slices.ContainsFunc(status.Nodes, func(n node.NodeStatus) bool { return !n.Settled })
	}
	w.Sleep(time.Second)
	if !w.WaitFor(func() bool { return !slices.ContainsFunc(w.Hosts(), unsettled) }, time.Second/2, patience) {
		return fmt.Errorf("the ring has not settled within %v", patience)
	}
	return nil
}
