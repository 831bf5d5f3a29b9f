package node_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/ring/vivaldi"
)

// hearAll tells every server about all servers, as gossip would.
func (c *cluster) hearAll() {
	procs := c.all()
	tell(procs, func(p *process) {
		for _, o := range procs {
			p.HearAlive(c.t.Context(), o.Nodes())
		}
	})
}

// group returns the replica set of a key, with the owner first.
func (c *cluster) group(key string) []*process {
	owner := ownerOf(c, []byte(key))
	var group []*process
	for _, n := range owner.Status().Nodes {
		if !n.View.Arc().Contains(ring.Hash([]byte(key))) {
			continue
		}
		for _, r := range n.Group {
			group = append(group, c.at(r.Addr))
		}
	}
	return group
}

func (c *cluster) at(addr string) *process {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.procs[addr]
}

// stranger returns a server that is not a replica of a key.
func (c *cluster) stranger(key string) *process {
	group := c.group(key)
	for _, p := range c.all() {
		if !slices.Contains(group, p) {
			return p
		}
	}
	c.t.Fatalf("everybody has %q", key)
	return nil
}

// read gets a key, and returns the result, the latency and the number of RPCs.
func (c *cluster) read(p *process, key string, level node.Level) (r node.Result, took time.Duration, calls int) {
	c.t.Helper()
	began, before := time.Now(), c.callsMade()
	r, err := p.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key), Level: level})
	if err != nil {
		c.t.Fatalf("get %q at %v from %s: %v", key, level, p.addr, err)
	}
	return r, time.Since(began), c.callsMade() - before
}

// quiet returns a configuration in which no background RPCs run between two reads.
func quiet() node.Config {
	cfg := hearsayOnly()
	cfg.RepairInterval = time.Hour
	return cfg
}

// With a complete routing table, a read takes one round trip. It calls as many replicas as its level requires, or one
// fewer if the local server is a replica.
func TestNearReads(t *testing.T) {
	inCluster(t, 1, quiet(), func(c *cluster) {
		c.bootstrap(7, 2)
		keys := c.putMany(40)
		time.Sleep(10 * time.Second) // until the replicas are in sync
		c.hearAll()
		for level, need := range map[node.Level]int{node.LevelOne: 1, node.LevelQuorum: 2, node.LevelAll: 3} {
			for _, key := range keys {
				group := c.group(string(key))
				for _, p := range c.all() {
					r, took, calls := c.read(p, string(key), level)
					want := need
					if slices.Contains(group, p) {
						want--
					}
					if string(r.Value) != "value of "+string(key) || r.Acks != need || calls != want || took > delay {
						c.t.Fatalf("get %q at %v: %q, %d answers, %d calls, %v; want %d answers, %d calls, %v", key, level, r.Value, r.Acks, calls, took, need, want, delay)
					}
				}
			}
		}
	})
}

// A quorum read of a missing or deleted key takes no longer than a read of an existing key. At level one, only the
// owner can report that a key was never written.
func TestNearReadMisses(t *testing.T) {
	inCluster(t, 2, quiet(), func(c *cluster) {
		procs := c.bootstrap(7, 1)
		c.put(procs[0], "deleted", "x")
		if _, err := procs[0].Do(c.t.Context(), node.Op{Kind: node.OpDelete, Key: []byte("deleted")}); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		c.hearAll()
		for _, want := range []struct {
			key   string
			level node.Level
			took  time.Duration
		}{{"none", node.LevelQuorum, delay}, {"none", node.LevelOne, 2 * delay}, {"deleted", node.LevelQuorum, delay}, {"deleted", node.LevelOne, delay}} {
			if r, took, _ := c.read(c.stranger(want.key), want.key, want.level); r.Found || took != want.took {
				c.t.Errorf("get %q at %v: found %v after %v, want not, after %v", want.key, want.level, r.Found, took, want.took)
			}
		}
	})
}

// If the replicas disagree, a quorum read falls back to the owner, which repairs them. At level one, a replica that
// lacks the key does not report it as missing.
func TestNearReadOfWhatReplicasDisagreeAbout(t *testing.T) {
	inCluster(t, 3, quiet(), func(c *cluster) {
		procs := c.bootstrap(7, 1)
		time.Sleep(10 * time.Second)
		c.hearAll()
		for i := range 20 {
			key := fmt.Sprint("key", i)
			c.put(procs[0], key, "old")
			time.Sleep(time.Second)
			group := c.group(key)
			newer := node.Record{Key: []byte(key), Value: []byte("new"), Version: node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 7}}
			if _, err := group[i%3].disk().Apply([]node.Record{newer}); err != nil {
				c.t.Fatal(err)
			}
			r, _, _ := c.read(c.stranger(key), key, node.LevelAll)
			if string(r.Value) != "new" {
				c.t.Fatalf("get %q at all: %q", key, r.Value)
			}
			time.Sleep(2 * delay) // read repair waits for only a quorum
			for _, p := range group {
				if v, err := p.disk().Version([]byte(key)); err != nil || v != newer.Version {
					c.t.Fatalf("%q has version %v at %s after it was read", key, v, p.addr)
				}
			}
			for _, p := range group[1:] {
				if _, err := p.disk().Drop([]node.Entry{{Key: []byte(key), Version: newer.Version}}); err != nil {
					c.t.Fatal(err)
				}
			}
			for _, level := range []node.Level{node.LevelOne, node.LevelQuorum} {
				if r, _, _ := c.read(c.stranger(key), key, level); string(r.Value) != "new" {
					c.t.Fatalf("get %q at %v: %q, found %v", key, level, r.Value, r.Found)
				}
			}
		}
	})
}

// A quorum read returns the latest write even if the reader has not learned of the new owner or the new replicas, and
// even while the replicas are not in sync. The same holds if the reader knows of a new server that the owner does not
// know.
func TestNearReadByWhoKnowsAnOldGroup(t *testing.T) {
	for seed := range testtier.Pick[uint64](4, 20) {
		inCluster(t, 100+seed, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(8, 1)
			c.putMany(60)
			time.Sleep(10 * time.Second)
			c.hearAll()
			newcomers := []*process{c.join(procs[0], 1), c.join(procs[1], 1), c.join(procs[2], 1)}
			for round := range 3 {
				for i := range 60 {
					key, value := fmt.Sprint("key", i), fmt.Sprint("round ", round)
					// If the owner changes during the put, and most of the new replicas are new servers, too few replicas
					// remember the request.
					if _, err := newcomers[i%3].Do(c.t.Context(), put(key, value, node.Always)); errors.Is(err, node.ErrForgotten) {
						c.put(newcomers[i%3], key, value)
					} else if err != nil {
						c.t.Fatalf("put %q: %v", key, err)
					}
					for _, p := range []*process{procs[i%8], newcomers[(i+1)%3]} {
						c.wantValue(p, key, value)
					}
				}
				if round == 0 {
					procs[3].HearAlive(c.t.Context(), newcomers[0].Nodes())
				}
				time.Sleep(2 * time.Second)
			}
		})
	}
}

// A replica that does not respond delays a near read only until a hedged request to another replica has been answered.
// The same holds for a read at level one if the owner does not respond.
func TestNearReadAmongTheSilent(t *testing.T) {
	cfg := quiet()
	inCluster(t, 5, cfg, func(c *cluster) {
		procs := c.bootstrap(7, 1)
		c.put(procs[0], "k", "v")
		time.Sleep(10 * time.Second)
		c.hearAll()
		asker, group := c.stranger("k"), c.group("k")
		for _, p := range group {
			asker.HearRoundTrip(p.addr, delay, 0)
		}
		for i, p := range group[1:] {
			c.setFault(p.addr, errSilent)
			for _, level := range []node.Level{node.LevelOne, node.LevelQuorum} {
				r, took, _ := c.read(asker, "k", level)
				limit := 3*delay + cfg.HedgeDelay
				if i == 0 && level == node.LevelQuorum { // a quorum read may also fall back to the owner, which waits for the same replica
					limit += 4*delay + 2*cfg.HedgeDelay
				}
				if string(r.Value) != "v" || took > limit {
					c.t.Errorf("get at %v while replica %d is silent: %q after %v, want at most %v", level, i+1, r.Value, took, limit)
				}
			}
			c.setFault(p.addr, nil)
			time.Sleep(cfg.SuspectTime + cfg.ReplicaTimeout)
		}
		c.setFault(group[0].addr, errSilent)
		if r, took, _ := c.read(asker, "k", node.LevelOne); string(r.Value) != "v" || took > 3*delay+cfg.HedgeDelay {
			c.t.Errorf("get at one while the owner is silent: %q after %v", r.Value, took)
		}
	})
}

// Among replicas without a measured round-trip time, a read first asks the nearest according to the gossiped
// coordinates. It ignores coordinates with a large error.
func TestNearReadByCoordinates(t *testing.T) {
	inCluster(t, 6, quiet(), func(c *cluster) {
		procs := c.bootstrap(7, 1)
		c.put(procs[0], "k", "v")
		time.Sleep(10 * time.Second)
		c.hearAll()
		asker, group := c.stranger("k"), c.group("k")
		sight := func(near, far node.Coordinate) {
			sightings := []node.Sighting{node.NewSighting(group[2].addr, near)}
			for _, p := range group[:2] {
				sightings = append(sightings, node.NewSighting(p.addr, far))
			}
			asker.HearSightings(sightings)
		}
		first := func() (last bool) { // reports whether the last replica of the set is asked before the others
			for _, p := range group[:2] {
				c.setFault(p.addr, errSilent)
				defer c.setFault(p.addr, nil)
			}
			_, took, _ := c.read(asker, "k", node.LevelOne)
			return took <= delay
		}
		sight(somewhere(0, 0.9), somewhere(time.Second, 0.9))
		for range 100 {
			asker.HearRoundTrip("somebody", time.Millisecond, somewhere(0, 0.1))
		}
		if got := asker.Coordinate(); got.Error() > 0.2 || got.RoundTrip(somewhere(0, 0.1)) > 2*time.Millisecond {
			t.Fatalf("the asker is at %#x, with an error of %v", uint64(got), got.Error())
		}
		if first() {
			t.Error("a coordinate that may be all wrong was trusted")
		}
		time.Sleep(time.Minute) // until no server is suspected any more
		sight(somewhere(0, 0.1), somewhere(time.Second, 0.1))
		if !first() {
			t.Error("the nearest by coordinates was not asked first")
		}
	})
}

// somewhere returns a coordinate on the x-axis, at the given round-trip time from the origin.
func somewhere(x time.Duration, share float64) node.Coordinate {
	return vivaldi.Position{X: float64(x) / float64(vivaldi.Unit), Error: share}.Coordinate()
}
