package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// travelers is a cluster whose servers use a Joiner to find their ring.
type travelers struct {
	*cluster
	mu  sync.Mutex
	all map[string]*traveler // by address
}

type traveler struct {
	*process
	*logbook
	ts     *travelers
	joiner node.Joiner
}

// logbook is the state that a server keeps on disk across restarts.
type logbook struct {
	mu       sync.Mutex
	cluster  node.ClusterID
	peers    []string
	founders []node.Candidate
	assembly *node.Assembly // the bootstrap state of the running server, if it has any
}

var _ node.Surroundings = (*traveler)(nil)

func travel(t *testing.T, seed uint64, cfg node.Config, f func(ts *travelers)) {
	t.Helper()
	inCluster(t, seed, cfg, func(c *cluster) { f(&travelers{cluster: c, all: map[string]*traveler{}}) })
}

// begin starts a server with an empty disk. The server is not in a ring yet.
func (ts *travelers) begin(seeds ...string) *traveler {
	return ts.add(ts.start(2), new(logbook), seeds)
}

// again restarts a killed server with its old disk.
func (ts *travelers) again(old *traveler) *traveler {
	id := old.id
	id.Incarnation++
	tr := ts.add(ts.restart(id, old.addr, old.store), old.logbook, old.joiner.Seeds)
	tr.SetPlacement(old.Placement())
	tr.logbook.mu.Lock()
	defer tr.logbook.mu.Unlock()
	tr.assembly = node.FoundedWith(tr.founders, node.ClusterID{})
	tr.Recall(tr.peers)
	return tr
}

func (ts *travelers) add(p *process, on *logbook, seeds []string) *traveler {
	tr := &traveler{process: p, logbook: on, ts: ts}
	tr.joiner = node.Joiner{Process: p.Process, Around: tr, Seeds: seeds}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.all[p.addr] = tr
	return tr
}

// enter calls Joiner.Enter on all servers concurrently, and returns their errors.
func (ts *travelers) enter(all ...*traveler) []error {
	errs := make([]error, len(all))
	var tasks sync.WaitGroup
	for i, tr := range all {
		tasks.Go(func() {
			ctx, cancel := context.WithTimeout(ts.t.Context(), time.Minute)
			defer cancel()
			if errs[i] = tr.joiner.Enter(ctx); errs[i] == nil {
				tr.joiner.Remember()
			}
		})
	}
	tasks.Wait()
	return errs
}

// mustEnter is like enter, but fails the test on any error.
func (ts *travelers) mustEnter(all ...*traveler) {
	ts.t.Helper()
	if err := errors.Join(ts.enter(all...)...); err != nil {
		ts.t.Fatal(err)
	}
}

// Hello implements node.Surroundings.
func (tr *traveler) Hello(ctx context.Context, addr string) (node.Hello, error) {
	p, err := (&wire{c: tr.ts.cluster, from: tr.addr}).to(ctx, ring.Ref{Addr: addr})
	if err != nil {
		return node.Hello{}, err
	}
	tr.ts.mu.Lock()
	other := tr.ts.all[addr]
	tr.ts.mu.Unlock()
	tr.logbook.mu.Lock()
	var said node.Hello
	tr.assembly.Tell(&said)
	tr.logbook.mu.Unlock()
	other.logbook.mu.Lock()
	defer other.logbook.mu.Unlock()
	write, read := tr.ts.cfg.Quorums()
	h := node.Hello{
		Addr: p.addr, Cluster: other.cluster, Process: p.id, Placement: p.Placement(), Member: p.Ready(), Nodes: p.Nodes(), Clock: time.Now(),
		Replicas: tr.ts.cfg.Replicas, WriteQuorum: write, ReadQuorum: read,
	}
	other.assembly.Hear(&said)
	other.assembly.Tell(&h)
	return h, nil
}

// Look implements node.Surroundings.
func (tr *traveler) Look(context.Context) node.Lookout {
	tr.logbook.mu.Lock()
	defer tr.logbook.mu.Unlock()
	addrs := slices.Concat(tr.joiner.Seeds, tr.peers)
	slices.Sort(addrs)
	return node.Lookout{Addrs: slices.DeleteFunc(slices.Compact(addrs), func(a string) bool { return a == tr.addr })}
}

// Announce implements node.Surroundings.
func (tr *traveler) Announce(a *node.Assembly) {
	tr.logbook.mu.Lock()
	defer tr.logbook.mu.Unlock()
	tr.assembly = a
}

// SetFounders implements node.Surroundings.
func (tr *traveler) SetFounders(base []node.Candidate) error {
	tr.logbook.mu.Lock()
	defer tr.logbook.mu.Unlock()
	tr.founders = base
	return nil
}

// Cluster implements node.Surroundings.
func (tr *traveler) Cluster() (node.ClusterID, bool) {
	tr.logbook.mu.Lock()
	defer tr.logbook.mu.Unlock()
	return tr.cluster, !tr.cluster.IsZero()
}

// SetCluster implements node.Surroundings.
func (tr *traveler) SetCluster(id node.ClusterID, others []string) error {
	tr.logbook.mu.Lock()
	defer tr.logbook.mu.Unlock()
	if !tr.cluster.IsZero() && tr.cluster != id {
		return fmt.Errorf("the disk belongs to cluster %v, not %v", tr.cluster, id)
	}
	if tr.cluster = id; len(tr.peers) == 0 {
		tr.peers = slices.Clone(others)
	}
	return nil
}

// SetPeers implements node.Surroundings.
func (tr *traveler) SetPeers(addrs []string) {
	tr.logbook.mu.Lock()
	defer tr.logbook.mu.Unlock()
	tr.peers = slices.Clone(addrs)
}

// SetAlive implements node.Surroundings.
func (tr *traveler) SetAlive() {}

// After all servers were killed, they form one ring again and have their data. That holds with configured seeds and
// with only the saved peer addresses, and even if one server stays down.
func TestWholeRingComesBack(t *testing.T) {
	for _, seeded := range []bool{true, false} {
		t.Run(fmt.Sprintf("seeds %v", seeded), func(t *testing.T) {
			travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
				all := []*traveler{ts.begin()}
				ts.mustEnter(all[0])
				for range 4 {
					all = append(all, ts.begin(all[0].addr))
				}
				ts.mustEnter(all[1:]...)
				ts.converge(time.Minute)
				ts.put(all[0].process, "key", "value")
				cluster := all[0].cluster
				for _, tr := range all {
					ts.kill(tr.process)
				}
				back := all[1:]
				for i, old := range back {
					if back[i] = ts.again(old); !seeded {
						back[i].joiner.Seeds = nil
					}
				}
				ts.mustEnter(back...)
				ts.converge(time.Minute)
				if n := len(ts.views()); n != 8 {
					ts.t.Errorf("%d nodes are back, want 8", n)
				}
				for _, tr := range back {
					ts.wantValue(tr.process, "key", "value")
					if tr.cluster != cluster {
						ts.t.Errorf("%s came back to cluster %v, want %v", tr.addr, tr.cluster, cluster)
					}
				}
			})
		})
	}
}

// A founder that is killed one second after another server has joined remembers that server, and rejoins it after a
// restart.
func TestFounderRemembers(t *testing.T) {
	travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
		founder := ts.begin()
		ts.mustEnter(founder)
		time.Sleep(time.Minute)
		other := ts.begin(founder.addr)
		ts.mustEnter(other)
		time.Sleep(time.Second)
		ts.kill(founder.process)
		founder = ts.again(founder)
		ts.mustEnter(founder)
		ts.converge(time.Minute)
		if n := len(ts.views()[0].Succs); n != 3 {
			ts.t.Errorf("a node of four knows %d others, want 3", n)
		}
	})
}

// A server that was alone in its ring does not wait for peers after a restart, even at a new address.
func TestAloneElsewhere(t *testing.T) {
	travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
		alone := ts.begin()
		ts.mustEnter(alone)
		time.Sleep(time.Minute)
		ts.kill(alone.process)
		alone.addr = "elsewhere"
		again := ts.again(alone)
		begin := time.Now()
		ts.mustEnter(again)
		if took := time.Since(begin); took > time.Second {
			ts.t.Errorf("it was back after %v", took)
		}
	})
}

// Servers that restart without finding each other merge into one ring as soon as they learn a peer's address. The first
// of three servers serves nothing by itself. Even if it has lost its records, it does not create a new ring while the
// other servers still have the old one.
func TestRingsMeet(t *testing.T) {
	for _, lost := range []bool{false, true} {
		travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
			all := []*traveler{ts.begin()}
			ts.mustEnter(all[0])
			for range 2 {
				all = append(all, ts.begin(all[0].addr))
				ts.mustEnter(all[len(all)-1])
			}
			ts.converge(time.Minute)
			ts.put(all[0].process, "key", "value")
			for _, tr := range all {
				ts.kill(tr.process)
			}
			if lost {
				all[0].store = store.NewMemory()
			}
			for i, tr := range all {
				tr.joiner.Seeds, tr.peers = nil, nil
				all[i] = ts.again(tr)
				ts.mustEnter(all[i])
				if i == 0 {
					_, err := all[i].Do(ts.t.Context(), put("key", "of one alone", node.Always))
					wantIs(ts.t, "a put at one of three", err, node.ErrConsistency)
				}
			}
			for _, tr := range all[1:] {
				tr.SetPeers([]string{all[0].addr})
			}
			ts.converge(time.Minute)
			ts.wantValue(all[0].process, "key", "value")
		})
	}
}

// Servers that bootstrap a ring together wait until all of them are present. A server that starts later joins their
// ring.
func TestStartTogether(t *testing.T) {
	travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
		first := ts.begin()
		all := []*traveler{first, ts.begin(first.addr), ts.begin(first.addr)}
		for _, tr := range all {
			tr.joiner.Expect = 3
		}
		ts.mustEnter(all...)
		if err := ring.CheckIdeal(ts.views(), ts.cfg.Successors); err != nil {
			ts.t.Errorf("the ring is not ideal from the start: %v", err)
		}
		late := ts.begin(first.addr)
		late.joiner.Expect = 3
		ts.mustEnter(late)
		if late.cluster != first.cluster {
			ts.t.Errorf("clusters %v and %v, want one", late.cluster, first.cluster)
		}
		ts.converge(time.Minute)
	})
}

// A joining server adopts the ring's key placement, whatever its own setting is. Until then it accepts no records,
// because they would be meant for a previous server at its address.
func TestPlacesOfTheRing(t *testing.T) {
	travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
		first := ts.begin()
		first.SetPlacement(ring.Unplaced)
		first.joiner.Placement = ring.BySlot
		ts.mustEnter(first)
		ts.put(first.process, "{a}1", "value")

		waits, joins := ts.begin(first.addr), ts.begin(first.addr)
		joins.SetPlacement(ring.Unplaced)
		waits.joiner.Expect = 3 // its command line has not changed since the bootstrap
		waits.SetPlacement(ring.BySHA256)
		stray := []node.Record{{Key: []byte("stray"), Version: node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 1}}}
		for _, tr := range []*traveler{waits, joins} {
			if _, err := tr.Apply(ts.t.Context(), node.Member{}, node.Ballot{}, stray, nil); !errors.Is(err, node.ErrNotReady) {
				ts.t.Errorf("a process without a ring takes records: %v", err)
			}
		}
		ts.mustEnter(waits, joins)
		ts.converge(time.Minute)
		ts.copies(time.Minute, [][]byte{[]byte("{a}1")})
		for _, tr := range []*traveler{waits, joins} {
			ts.wantValue(tr.process, "{a}1", "value")
			entries, err := tr.store.List(ring.FullArc(), node.Cursor{}, 10)
			if err != nil || len(entries) != 1 || entries[0].Place != ring.BySlot.Of([]byte("{a}1")) {
				ts.t.Errorf("%s has %v, %v, want one key by slot", tr.addr, entries, err)
			}
		}
	})
}

// Servers with different key placements do not bootstrap a ring together, and the error names the setting.
func TestStartTogetherWithOnePlacement(t *testing.T) {
	travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
		one := ts.begin()
		other := ts.begin(one.addr)
		one.joiner.Seeds = []string{other.addr}
		one.joiner.Placement, one.joiner.Expect, other.joiner.Expect = ring.BySlot, 2, 2
		for _, err := range ts.enter(one, other) {
			if err == nil || !strings.Contains(err.Error(), "--placement") {
				ts.t.Errorf("got %v", err)
			}
		}
	})
}

// If retrying cannot help, Enter fails at once, and the error gives the reason.
func TestJoinerFindsNoRing(t *testing.T) {
	travel(t, 1, node.DefaultConfig(), func(ts *travelers) {
		one, other := ts.begin(), ts.begin()
		ts.mustEnter(one, other)
		between := ts.begin(one.addr, other.addr)
		strange := ts.begin(one.addr)
		strange.cluster = node.ClusterID{9}
		for i, err := range ts.enter(between, strange) {
			if !errors.Is(err, node.ErrWrongCluster) || !strings.Contains(err.Error(), one.cluster.String()) {
				ts.t.Errorf("case %d: got %v, want %v", i, err, node.ErrWrongCluster)
			}
		}
		if !between.cluster.IsZero() {
			ts.t.Errorf("a process between two rings belongs to %v, want to none", between.cluster)
		}
	})
}
