package node_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

const walkTime = 5 * time.Second

// provisional starts a server that has yet to choose its ID.
func (ts *travelers) provisional(expect int, seeds ...string) *traveler {
	id := node.Identity{VNodes: 8, Incarnation: 1}
	binary.BigEndian.PutUint64(id.Process[:], ts.rng.Uint64())
	ts.started++
	tr := ts.add(ts.restart(id, fmt.Sprintf("10.0.0.%d:7400", ts.started), store.NewMemory()), new(logbook), seeds)
	tr.joiner.Expect, tr.joiner.Choose = expect, walkTime
	return tr
}

// choose runs Enter until the server has chosen its ID.
func (tr *traveler) choose() *node.ChosenError {
	ctx, cancel := context.WithTimeout(tr.ts.t.Context(), time.Minute)
	defer cancel()
	chosen := new(node.ChosenError)
	if err := tr.joiner.Enter(ctx); !errors.As(err, &chosen) {
		tr.ts.t.Errorf("%s: got %v, want a chosen ID", tr.addr, err)
	}
	if _, known := tr.Cluster(); known || tr.store.Birth() != 0 {
		tr.ts.t.Errorf("%s has entered a ring with its provisional ID", tr.addr)
	}
	return chosen
}

// adopt replaces the server with one that has the chosen ID.
func (tr *traveler) adopt(chosen *node.ChosenError) *traveler {
	id := tr.id
	id.Process = chosen.ID
	tr.Stop()
	tr.rt.Close()
	p := tr.ts.restart(id, tr.addr, tr.store)
	next := tr.ts.add(p, new(logbook), tr.joiner.Seeds)
	next.joiner.Expect, next.joiner.Choose = tr.joiner.Expect, tr.joiner.Choose
	return next
}

// chooseAndEnter starts each server after its delay, and returns when all of them are members.
func (ts *travelers) chooseAndEnter(delay func(i int) time.Duration, all []*traveler) {
	var tasks sync.WaitGroup
	for i, tr := range all {
		tasks.Go(func() {
			time.Sleep(delay(i))
			if ring.ServerID(tr.id.Process).Provisional() {
				all[i] = tr.adopt(tr.choose())
			}
			if err := ts.enter(all[i])[0]; err != nil {
				ts.t.Errorf("%s: %v", tr.addr, err)
			}
		})
	}
	tasks.Wait()
}

func (c *cluster) layout() *ring.Layout {
	var nodes []ring.Ref
	for _, p := range c.all() {
		nodes = append(nodes, p.Nodes()...)
	}
	return ring.NewLayout(c.cfg.Replicas, c.cfg.Successors, nodes)
}

// Whenever the founders start, they arrive at the IDs that one call of Found gives them. The last founder has a random
// ID and never replaces it, as in earlier releases.
func TestFoundersChooseTogether(t *testing.T) {
	gaps := []time.Duration{0, 70 * time.Millisecond, 3 * time.Second}
	for _, gap := range testtier.Pick(gaps[1:2], gaps) {
		cfg := node.DefaultConfig()
		travel(t, 1, cfg, func(ts *travelers) {
			var all []*traveler
			for range 4 {
				all = append(all, ts.provisional(5, "10.0.0.1:7400"))
			}
			all = append(all, ts.add(ts.start(8), new(logbook), []string{"10.0.0.2:7400"}))
			all[4].joiner.Expect = 5
			var servers []ring.Server
			for _, tr := range all {
				servers = append(servers, ring.Server{ID: tr.id.Process, VNodes: 8})
			}
			ts.chooseAndEnter(func(i int) time.Duration { return time.Duration(i) * gap }, all)
			for i, want := range ring.NewLayout(cfg.Replicas, cfg.Successors, nil).Found(servers) {
				if tr := all[i]; tr.id.Process != want.ID || len(tr.founders) != 5 {
					t.Errorf("%v apart: %s has ID %v and %d founders, want %x and 5", gap, tr.addr, tr.id, len(tr.founders), want.ID)
				}
			}
			ts.ideal(time.Minute)
		})
	}
}

func TestSimultaneousJoinsChoose(t *testing.T) {
	travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
		first := []*traveler{ts.provisional(0)}
		ts.chooseAndEnter(func(int) time.Duration { return 0 }, first)
		for i := range 20 {
			ts.put(first[0].process, fmt.Sprint("key-", i), "value")
		}
		var all []*traveler
		for i := range 4 {
			all = append(all, ts.provisional(3*(i%2), first[0].addr)) // some servers expect to bootstrap a ring, and find this one instead
		}
		ts.chooseAndEnter(func(int) time.Duration { return 0 }, all)
		ts.converge(time.Minute)
		for i := range 20 {
			ts.wantValue(all[i%4].process, fmt.Sprint("key-", i), "value")
		}
	})
}

func TestJoinerLearnsTheRing(t *testing.T) {
	for _, c := range []struct {
		name    string
		servers int
		fault   error // the fault of every fifth server
	}{
		{"small", 6, nil},
		{"large", 60, nil},
		{"small, with a hung server", 6, errSilent},
		{"large, with servers down", 60, node.ErrUnreachable},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.fault != node.ErrUnreachable {
				testtier.FullOnly(t)
			}
			travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
				members := ts.running(c.servers)
				layout := ts.layout()
				tr := ts.provisional(0, members[0].addr)
				for i := 4; i < len(members); i += 5 {
					ts.setFault(tr.addr+">"+members[i].addr, c.fault)
				}
				want := layout.Join(ring.Server{ID: tr.id.Process, VNodes: 8}).ID
				if got := tr.choose(); got.Err != nil || got.Servers != c.servers || got.ID != want {
					t.Errorf("got %+v, want ID %x among %d servers", *got, want, c.servers)
				}
			})
		})
	}
}

// running starts a converged ring whose servers respond to handshakes.
func (ts *travelers) running(n int) []*process {
	members := ts.bootstrap(n, 8)
	for _, p := range members {
		ts.add(p, &logbook{cluster: node.ClusterID{1}}, nil)
	}
	return members
}

func TestJoinerGivesUpOnASlowRing(t *testing.T) {
	travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
		members := ts.running(30)
		tr := ts.provisional(0, members[0].addr)
		for _, p := range members[1:] {
			ts.setFault(tr.addr+">"+p.addr, errSilent)
		}
		began := time.Now()
		got := tr.choose()
		if took := time.Since(began); got.Err == nil || got.ID.Provisional() || took > walkTime+time.Second {
			t.Errorf("got %+v after %v, want a final ID and an error within %v", *got, took, walkTime)
		}
	})
}

// Two copies of a data directory with a provisional ID must not become servers that issue the same versions.
func TestCopiesOfAProvisionalServerDiffer(t *testing.T) {
	travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
		original := ts.provisional(0, ts.running(testtier.Pick(1, 3))[0].addr)
		id := original.id
		id.Incarnation++
		twin := ts.add(ts.restart(id, "10.0.1.1:7400", store.NewMemory()), new(logbook), original.joiner.Seeds)
		twin.joiner.Choose = walkTime
		one, other := node.Identity{Process: original.choose().ID}, node.Identity{Process: twin.choose().ID}
		if one.Origin() == other.Origin() {
			t.Errorf("%v and %v have the same origin", one, other)
		}
	})
}

// A copy is also detected among founders if the original has already chosen its ID, because both IDs have one Origin.
func TestCopiedFounderIsRejected(t *testing.T) {
	travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
		twin := ts.provisional(2, "10.0.1.1:7400")
		id := twin.id
		id.Process = ts.layout().Join(ring.Server{ID: id.Process, VNodes: id.VNodes}).ID
		original := ts.add(ts.restart(id, "10.0.1.1:7400", store.NewMemory()), new(logbook), nil)
		original.Announce(node.NewAssembly(node.Candidate{Process: id, Addr: original.addr}, 2))
		original.SetPlacement(twin.joiner.Placement)
		if err := ts.enter(twin)[0]; err == nil || !strings.Contains(err.Error(), "was a data directory copied?") {
			t.Errorf("got %v, want an error about the copy", err)
		}
	})
}

// The other founders must not start a ring with an ID that is about to be replaced, however long that takes.
func TestProvisionalFounderNeverAgrees(t *testing.T) {
	travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
		slow := ts.provisional(2)
		other := ts.begin(slow.addr)
		other.joiner.Expect = 2
		var tasks sync.WaitGroup
		tasks.Go(func() { ts.mustEnter(other) })
		chosen := slow.choose()
		time.Sleep(30 * time.Second)
		if other.Ready() {
			t.Error("a ring has started with a provisional ID")
		}
		ts.mustEnter(slow.adopt(chosen))
		tasks.Wait()
	})
}
