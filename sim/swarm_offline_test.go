package sim

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// offlineSituations watches a run for the situations that Config.WorkOffline is meant for.
type offlineSituations struct {
	r    *runner
	seen map[string]bool

	replaying map[*Host]bool // the peer has had a quorum since its oldest waiting write
	setSizes  map[int]bool   // of the replica sets before the first handoff
	handedOff map[*Host]bool
}

var allOfflineSituations = []string{
	"one peer awake", "two of four awake", "restart with nobody in reach", "drops one by one", "dropped peers meet",
	"offline after a handoff", "outage during a replay", "both sides write a key",
}

func (o *offlineSituations) note(name string, happens bool) {
	if happens {
		o.seen[name] = true
	}
}

// isReplica reports whether a host is in any replica set that another host, or itself, has stored.
func isReplica(h, knownTo *Host) bool {
	promises, _ := knownTo.Store().Deeds() // a store in memory never fails
	return slices.ContainsFunc(promises, func(d node.Promise) bool { return slices.ContainsFunc(d.Group, memberOf(h).Is) })
}

func (o *offlineSituations) ended(op *Operation) {
	if op.Outcome != Done || !op.Result.Offline {
		return
	}
	r, h := o.r, o.r.w.Host(op.From)
	running := slices.DeleteFunc(slices.Clone(r.w.hosts), func(other *Host) bool { return !other.Running() || other.paused })
	side := r.side(h)
	o.note("one peer awake", len(running) == 1 && h.Ready())
	o.note("two of four awake", len(running) == 2 && len(side) == 2 && r.s.Nodes == 4)
	o.note("restart with nobody in reach", len(running) == 1 && !h.Ready())
	o.note("offline after a handoff", op.Kind == OpGet && op.Result.Found && o.handedOff[h] && !isReplica(h, h))
	o.note("dropped peers meet", len(side) >= 2 && slices.ContainsFunc(running, func(other *Host) bool {
		working := other.Ready() && len(other.process.OwnedArcs()) > 0 && !other.traits.offline.Status().Active
		return working && !slices.ContainsFunc(side, func(dropped *Host) bool { return isReplica(dropped, other) })
	}))
}

func (o *offlineSituations) sample() {
	for _, h := range o.r.w.hosts {
		if !awake(h) {
			o.replaying[h] = false
			continue
		}
		s := h.traits.offline.Status()
		o.note("outage during a replay", s.Active && s.Waiting > 0 && o.replaying[h])
		o.replaying[h] = s.Waiting > 0 && (o.replaying[h] || !s.Active && len(h.process.OwnedArcs()) > 0)
		if len(o.handedOff) == 0 && len(o.r.offline.forced) == 0 && o.r.w.now > 20*time.Second {
			o.setSizes[len(storedPromise(h, h.process.Nodes()[0].ID).Group)] = true
		}
	}
	o.note("drops one by one", o.setSizes[4] && o.setSizes[3] && o.setSizes[2])
	o.r.w.At(o.r.w.now+100*time.Millisecond, o.sample)
}

// The checks of offline work prove little unless the variants reach each of these situations.
func TestSwarmCausesOfflineSituations(t *testing.T) {
	testtier.FullOnly(t)
	s, err := ReadScenario("shipped:returning-peers.yaml")
	if err != nil {
		t.Fatal(err)
	}
	seen := make(map[string]bool)
	for seed := uint64(1); seed < 400 && len(seen) < len(allOfflineSituations); seed += 2 {
		variant := Swarm(s, seed)
		if variant.Nodes > variant.Node.Replicas { // Small rings are cheaper.
			continue
		}
		o := &offlineSituations{seen: map[string]bool{}, replaying: map[*Host]bool{}, setSizes: map[int]bool{}, handedOff: map[*Host]bool{}}
		o.r, err = newRunner(variant, Observer{End: o.ended, Start: func(w *World) { w.At(time.Second, o.sample) }, Event: func(e Event) {
			if e.Kind == "leave" {
				o.handedOff[o.r.w.Host(e.Node)] = true
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		if err := o.r.run(t.Context()); err != nil {
			t.Fatalf("%s\n%v", variant.Header(), err)
		}
		o.note("both sides write a key", len(o.r.offline.forced) == 0 && o.r.peerTotals().Conflicts > 0)
		o.r.over = true
		if err := o.r.w.Close(); err != nil {
			t.Fatal(err)
		}
		t.Logf("seed %d: %q", seed, slices.Sorted(maps.Keys(o.seen)))
		maps.Copy(seen, o.seen)
	}
	for _, name := range allOfflineSituations {
		if !seen[name] {
			t.Errorf("no variant causes the situation %q", name)
		}
	}
}

// Half of the variants work offline, and all of them are valid.
func TestSwarmDrawsOffline(t *testing.T) {
	s, err := ReadScenario("shipped:returning-peers.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(100) {
		variant, err := ParseScenario("variant.yaml", Swarm(s, seed).YAML())
		if err != nil || variant.Node.WorkOffline != (seed%2 == 1) {
			t.Errorf("seed %d: got work-offline %v and the error %v", seed, variant.Node.WorkOffline, err)
		}
	}
}
