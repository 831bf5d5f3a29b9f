package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// rareSweeps returns the default settings, except that sweeps are rare. Sweeps take most of the CPU time of an idle
// ring.
func rareSweeps() node.Config {
	cfg := node.DefaultConfig()
	cfg.SweepInterval = time.Minute
	return cfg
}

// deleteKeys writes and deletes n keys.
func (c *cluster) deleteKeys(p *process, prefix string, n int) {
	c.t.Helper()
	for i := range n {
		key := fmt.Sprint(prefix, i)
		c.put(p, key, "value")
		c.do(p, node.Op{Kind: node.OpDelete, Key: []byte(key)})
	}
}

func (c *cluster) wantTombstones(when string, want int64) {
	c.t.Helper()
	if got := tombstones(c.all()); got != want {
		c.t.Errorf("%s: got %d tombstones, want %d", when, got, want)
	}
}

// A server with 256 MiB must sustain 1,000 new keys per second that live for one second. The test scales the rate and
// the memory down by the same factor.
func TestShortLivedKeysReachSteadySize(t *testing.T) {
	rate := testtier.Pick(2, 5)
	limit := int64(256<<20) / 5 * 2 * int64(rate) / 1000 // records may take 40% of the memory
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		procs := make([]*process, testtier.Pick(1, 3))
		for i := range procs {
			id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}
			procs[i] = c.restart(id, fmt.Sprintf("10.0.1.%d:7400", i), store.NewMemoryIn(store.NewCapacity(limit)))
		}
		c.assemble(procs)
		c.converge(time.Minute)
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for second := range 20 * 60 {
			for i := range rate {
				op := put(fmt.Sprintf("session:%032d", second*rate+i), "value", node.Always)
				op.TTL = time.Second
				c.do(procs[i%len(procs)], op)
			}
			for _, p := range procs {
				if s := p.store.Stats(); s.Records > int64(rate)*7*60 {
					t.Fatalf("after %d s, %s holds more than seven minutes of keys: %+v", second, p.addr, s)
				}
			}
			<-tick.C
		}
		if s := procs[0].store.Stats(); s.TombstoneBytes < s.MemoryBytes/10*9 || s.TombstoneBytes > s.MemoryBytes {
			t.Errorf("tombstones should take nearly all of the used memory: %+v", s)
		}
		time.Sleep(8 * time.Minute)
		for _, p := range procs {
			if s := p.store.Stats(); s.MemoryBytes != 0 || s.TombstoneBytes != 0 {
				t.Errorf("after the load, %s still uses memory: %+v", p.addr, s)
			}
		}
	})
}

// unreported is a network in which servers with the former default do not report their grace period, like the servers
// of earlier releases.
type unreported struct{ *wire }

func (w unreported) Grant(ctx context.Context, to node.Member, ballot node.Ballot, arcs []ring.Arc) (node.Granted, error) {
	g, err := w.wire.Grant(ctx, to, ballot, arcs)
	if g.TombstoneGrace == node.FormerTombstoneGrace {
		g.TombstoneGrace = 0
	}
	return g, err
}

// The ring has five servers, so the server with the longer grace period is not a replica of every key.
func TestDefaultTombstoneGraceWaitsForAllServers(t *testing.T) {
	for name, longer := range map[string]time.Duration{"earlier release": node.FormerTombstoneGrace, "explicit": 30 * time.Minute, "forever": 0} {
		t.Run(name, func(t *testing.T) {
			if longer != node.FormerTombstoneGrace {
				testtier.FullOnly(t)
			}
			inCluster(t, 2, rareSweeps(), func(c *cluster) {
				c.peers = func(w *wire) node.Peers { return unreported{w} }
				c.cfg.TombstoneGrace = longer
				last := c.start(1)
				c.cfg = rareSweeps()
				procs := []*process{c.start(1), c.start(1), c.start(1), c.start(1), last}
				c.assemble(procs)
				c.converge(time.Minute)
				c.deleteKeys(procs[0], "key", 40)
				time.Sleep(10 * time.Minute)
				c.wantTombstones("before the upgrade", 3*40)
				for _, p := range procs {
					if got := p.Status().TombstoneGrace; got != longer && p.store.Stats().Tombstones > 0 {
						t.Errorf("%s reports a grace period of %v, want %v", p.addr, got, longer)
					}
				}

				c.kill(last)
				last.id.Incarnation++
				if err := c.restart(last.id, last.addr, last.store).Join(c.t.Context(), []string{procs[0].addr}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(6 * time.Minute)
				c.wantTombstones("after the upgrade", 0)
			})
		})
	}
}

// silentAboutGrace is a network in which no server reports its grace period.
type silentAboutGrace struct{ *wire }

func (w silentAboutGrace) Grant(ctx context.Context, to node.Member, ballot node.Ballot, arcs []ring.Arc) (node.Granted, error) {
	g, err := w.wire.Grant(ctx, to, ballot, arcs)
	g.TombstoneGrace = 0
	return g, err
}

func TestExplicitTombstoneGraceIgnoresEarlierReleases(t *testing.T) {
	other, same := rareSweeps(), rareSweeps()
	other.TombstoneGrace, same.FixedTombstoneGrace = 2*time.Minute, true
	for _, cfg := range []node.Config{other, same} {
		inCluster(t, 3, cfg, func(c *cluster) {
			c.peers = func(w *wire) node.Peers { return silentAboutGrace{w} }
			procs := c.bootstrap(3, 1)
			c.converge(time.Minute)
			c.deleteKeys(procs[0], "key", 10)
			time.Sleep(cfg.TombstoneGrace - 30*time.Second)
			c.wantTombstones("within the grace period", 3*10)
			time.Sleep(4 * time.Minute)
			c.wantTombstones("after the grace period", 0)
		})
	}
}

// A replica that returns from a long outage may still receive writes from before the outage. The tombstones must
// outlive those writes, although the grace period has already ended.
func TestTombstonesOutliveAnOutage(t *testing.T) {
	inCluster(t, 4, rareSweeps(), func(c *cluster) {
		procs := c.bootstrap(3, 2)
		c.converge(time.Minute)
		isolate := func(err error) {
			c.setFault(procs[2].addr, err)
			for _, p := range procs[:2] {
				c.setFault(procs[2].addr+">"+p.addr, err)
			}
		}
		for outage := range testtier.Pick(1, 3) {
			c.deleteKeys(procs[0], fmt.Sprint("outage", outage), 20)
			time.Sleep(time.Second) // the third replica receives the last delete
			isolate(node.ErrUnreachable)
			time.Sleep(7 * time.Minute)
			isolate(nil)
			time.Sleep(35 * time.Second) // two rounds are at least 45 s apart
			c.wantTombstones("just after the outage", 3*20)
			time.Sleep(5 * time.Minute)
			c.wantTombstones("later", 0)
		}
	})
}

// A retry is rejected well before the tombstone that proves its first attempt can be purged.
func TestLateRetryDoesNotUndoDelete(t *testing.T) {
	inCluster(t, 5, rareSweeps(), func(c *cluster) {
		p := c.bootstrap(3, 1)[0]
		c.converge(time.Minute)
		op := put("lock", "holder", node.IfAbsent)
		op.Request = node.RequestID{1}
		first := c.do(p, op)
		c.do(p, node.Op{Kind: node.OpDelete, Key: op.Key})

		time.Sleep(3 * time.Minute)
		op.Again(3 * time.Minute)
		if got := c.do(p, op); got.Version != first.Version {
			t.Errorf("a timely retry got version %v, want %v", got.Version, first.Version)
		}
		time.Sleep(5 * time.Minute)
		c.wantTombstones("after the grace period", 0)
		for _, age := range []time.Duration{c.cfg.TombstoneGrace - 10*time.Second, 8 * time.Minute} { // the first was delayed in flight
			op.Again(age)
			if _, err := p.Do(c.t.Context(), op); !errors.Is(err, node.ErrForgotten) {
				t.Errorf("a retry of age %v returned %v, want ErrForgotten", age, err)
			}
		}
		if r := c.do(p, node.Op{Kind: node.OpGet, Key: op.Key}); r.Found {
			t.Error("the deleted key has returned")
		}
	})
}

func TestRetainedTombstonesAreKeptLonger(t *testing.T) {
	inCluster(t, 6, rareSweeps(), func(c *cluster) {
		c.retain = func(place ring.ID) time.Duration {
			if place == ring.Hash([]byte("key0")) {
				return 15 * time.Minute
			}
			return 0
		}
		procs := c.bootstrap(3, 1)
		c.converge(time.Minute)
		c.deleteKeys(procs[0], "key", 10)
		time.Sleep(14 * time.Minute)
		c.wantTombstones("after the grace period", 3)
		time.Sleep(4 * time.Minute)
		c.wantTombstones("after the retention", 0)
	})
}

// With gossip, a server asks a distant successor for its grace period only once, and again when that server restarts.
func TestGraceOfRestartedSuccessor(t *testing.T) {
	inCluster(t, 2, rareSweeps(), func(c *cluster) {
		procs := c.bootstrap(6, 1)
		c.converge(time.Minute)
		for _, subject := range procs {
			tell(procs, func(p *process) { p.HearAlive(c.t.Context(), subject.Nodes()) })
		}
		c.deleteKeys(procs[0], "key", 40)
		time.Sleep(2 * time.Minute)

		last := procs[5]
		c.kill(last)
		last.id.Incarnation++
		c.cfg.TombstoneGrace = time.Hour
		restarted := c.restart(last.id, last.addr, last.store)
		c.eventually(time.Minute, func() error { return restarted.Join(c.t.Context(), []string{procs[0].addr}) })
		tell(procs[:5], func(p *process) { p.HearAlive(c.t.Context(), last.Nodes()) })
		time.Sleep(6 * time.Minute)
		c.wantTombstones("after the restart", 3*40)
	})
}
