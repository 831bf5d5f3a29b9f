package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// Limits on the time between two increments of a counter. They allow for one election. Competing elections have no upper
// bound, and an orderly handover must not keep clients waiting for them.
const (
	countPause = 20 * time.Millisecond // the client's own
	// earlyRetries covers the pauses before an operation's first four retries: 5 ms each, and up to 25% of jitter.
	earlyRetries = 25 * time.Millisecond
	// handoverTrips is an allowance for the round trips of the election and of the operation's five attempts.
	handoverTrips = 27 * delay
	// handoverGap is less than Config.MinTimeout, so a client that has waited for any timeout exceeds it.
	handoverGap = countPause + earlyRetries + handoverTrips

	// rejectionPause is Config.MinTimeout. After a minority has rejected an owner, the owner ignores further rejections
	// for that long (see owner.Node.Refused), and so may notice late that it has been replaced.
	rejectionPause = 100 * time.Millisecond
	// lateRetry is the pause between retries by then: 20 ms, and the jitter.
	lateRetry = 25 * time.Millisecond
	// stepAsideGap ends with the round trips to the new owner and to its replicas.
	stepAsideGap = countPause + rejectionPause + lateRetry + 2*delay
)

// counts holds the results of clients that each keep incrementing one counter.
type counts struct {
	tasks   sync.WaitGroup
	mu      sync.Mutex
	over    bool
	longest time.Duration // the longest time between two increments of a counter
	of      string
	errs    []error
}

// countOn starts one client for each counter. The clients use the given servers in turn.
func (c *cluster) countOn(keys []string, ask []*process) *counts {
	k := new(counts)
	for i, key := range keys {
		k.tasks.Go(func() {
			last, number := time.Now(), int64(0)
			for turn := i; k.goesOn(); turn++ {
				r, err := ask[turn%len(ask)].Do(c.t.Context(), increment(key, 1))
				if number++; err == nil && r.Number != number {
					err = fmt.Errorf("%s is %d, want %d", key, r.Number, number)
				}
				k.note(key, time.Since(last), err)
				last = time.Now()
				time.Sleep(countPause)
			}
		})
	}
	return k
}

func (k *counts) goesOn() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.over
}

func (k *counts) note(key string, gap time.Duration, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil {
		k.errs = append(k.errs, err)
	}
	if gap > k.longest {
		k.longest, k.of = gap, key
	}
}

// wantNoGap stops the clients. It fails if any client has had an error, or has waited for longer than the given time.
func (c *cluster) wantNoGap(k *counts, most time.Duration) {
	c.t.Helper()
	k.mu.Lock()
	k.over = true
	k.mu.Unlock()
	k.tasks.Wait()
	c.t.Logf("%s was not incremented for %v", k.of, k.longest)
	if k.longest > most {
		c.t.Errorf("%s was not incremented for %v, want %v at most", k.of, k.longest, most)
	}
	for _, err := range k.errs[:min(len(k.errs), 5)] {
		c.t.Errorf("one of %d errors: %v", len(k.errs), err)
	}
}

func counters(n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint("counter-", i))
	}
	return keys
}

// A joining server may take a long time to copy its share of the keys. Until it has finished, the old owner keeps
// serving, even if the old owner is the last to respond to the new server.
func TestJoinsWithoutAGap(t *testing.T) {
	for _, far := range testtier.Pick([]time.Duration{20 * time.Millisecond}, []time.Duration{0, 20 * time.Millisecond}) {
		cfg := node.DefaultConfig()
		cfg.RepairRate = 20 << 10 // copying takes several seconds
		inCluster(t, 600, cfg, func(c *cluster) {
			procs := c.bootstrap(3, 8)
			c.seed(procs[0], 2000, 100)
			c.converge(time.Minute)
			time.Sleep(time.Minute)
			c.setFar(procs[0].addr, far)
			k := c.countOn(counters(testtier.Pick(4, 16)), procs)
			for range testtier.Pick(2, 3) {
				c.join(procs[0], 8)
				time.Sleep(500 * time.Millisecond)
			}
			c.converge(5 * time.Minute)
			c.wantNoGap(k, handoverGap+10*far) // ten of the round trips may go to the distant server
		})
	}
}

// One of three replicas rejects the owner, because it has promised a newer ballot for keys that the ring has assigned
// to another node. The owner keeps serving those keys, because a majority still accepts it.
func TestOneRefusalIsNoMajority(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.RepairRate = 20 << 10
	inCluster(t, 601, cfg, func(c *cluster) {
		procs := c.bootstrap(4, 1)
		c.seed(procs[0], 2000, 100)
		c.converge(time.Minute)
		time.Sleep(time.Minute)
		newcomer := c.join(procs[0], 1)
		arc := newcomer.Status().Nodes[0].View.Arc()
		_, kept := c.holdings(procs[0], arc)
		group := kept[0].Deed.Group
		var keys []string
		for _, key := range counters(500) {
			if arc.Contains(ring.Hash([]byte(key))) {
				keys = append(keys, key)
			}
		}
		k := c.countOn(keys[:testtier.Pick(3, 10)], procs)
		time.Sleep(time.Second)
		i := slices.IndexFunc(procs, func(p *process) bool { return p.addr == group[1].Addr })
		if _, err := procs[i].Grant(c.t.Context(), node.Member{}, later(1), []ring.Arc{arc}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if newcomer.taken.Load() > 0 {
			t.Fatal("the newcomer has all already")
		}
		c.converge(5 * time.Minute)
		c.wantNoGap(k, handoverGap)
	})
}

// Clients see no errors and no long pauses if servers step aside before a quick restart. That also holds for a client
// that increments a counter so often that the key's History is always full.
func TestStepAside(t *testing.T) {
	inCluster(t, 602, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(4, 8)
		c.putMany(testtier.Pick(100, 500))
		c.converge(time.Minute)
		k := c.countOn(counters(testtier.Pick(4, 16)), procs[:1])
		c.clearMoved()
		for _, p := range procs[1:] {
			ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Second)
			began := time.Now()
			if err := p.StepAside(ctx); err != nil {
				t.Error(err)
			}
			cancel()
			t.Logf("handed over after %v", time.Since(began))
			time.Sleep(time.Second)
			if owned := p.Owned(); owned > 0 {
				t.Errorf("%s has taken %d arcs again", p.addr, owned)
			}
			c.kill(p)
			time.Sleep(time.Second)
			back := c.restart(p.id, p.addr, p.store)
			if err := back.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
				t.Fatal(err)
			}
			c.converge(time.Minute)
		}
		c.wantNoGap(k, stepAsideGap)
	})
}

// strainedStore is a store whose health check the test controls.
type strainedStore struct {
	*store.Memory
	strain atomic.Pointer[error]
}

var _ node.Strainer = (*strainedStore)(nil)

func (s *strainedStore) Strained() error {
	if err := s.strain.Load(); err != nil {
		return *err
	}
	return nil
}

// A server whose store is full or slow transfers its keys to other owners, provided that a majority of the replicas is
// healthy. It remains a replica, and takes its positions back when its store has recovered.
func TestRelief(t *testing.T) {
	inCluster(t, 603, node.DefaultConfig(), func(c *cluster) {
		var procs []*process
		var stores []*strainedStore
		for i := range 5 {
			s := &strainedStore{Memory: store.NewMemory()}
			id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 4}
			procs, stores = append(procs, c.restart(id, fmt.Sprintf("10.0.0.%d:7400", i+1), s)), append(stores, s)
		}
		c.assemble(procs)
		c.putMany(200)
		c.converge(time.Minute)
		k := c.countOn(counters(testtier.Pick(4, 12)), procs)
		c.clearMoved()
		slow := errors.New("slow disk")
		records := stores[0].Stats().Records
		stores[0].strain.Store(&slow)
		c.eventually(2*time.Second, func() error {
			if n := procs[0].Owned(); n > 0 {
				return fmt.Errorf("it owns %d arcs still", n)
			}
			return nil
		})
		time.Sleep(5 * time.Second)
		if n := stores[0].Stats().Records; n < records {
			t.Errorf("it has %d records, and had %d", n, records)
		}
		for _, s := range stores[1:] {
			s.strain.Store(&slow)
		}
		time.Sleep(3 * time.Second)
		for _, p := range procs[1:] {
			if p.Owned() == 0 {
				t.Errorf("%s has handed its places over to stores that are no better", p.addr)
			}
		}
		for _, s := range stores {
			s.strain.Store(nil)
		}
		c.converge(time.Minute)
		if procs[0].Owned() == 0 {
			t.Error("it has not taken its places back")
		}
		c.wantNoGap(k, stepAsideGap)
	})
}

// A server that has stepped aside takes its positions back if all other servers fail, even though its store is still
// unhealthy. Otherwise restarted servers could not join through it.
func TestReliefEndsAlone(t *testing.T) {
	inCluster(t, 604, node.DefaultConfig(), func(c *cluster) {
		var procs []*process
		full := &strainedStore{Memory: store.NewMemory()}
		for i := range 3 {
			var s node.Store = full
			if i > 0 {
				s = store.NewMemory()
			}
			procs = append(procs, c.restart(node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 4}, fmt.Sprintf("10.0.0.%d:7400", i+1), s))
		}
		c.assemble(procs)
		c.converge(time.Minute)
		c.put(procs[1], "k", "v")
		slow := errors.New("slow disk")
		full.strain.Store(&slow)
		c.eventually(5*time.Second, func() error {
			if n := procs[0].Owned(); n > 0 {
				return fmt.Errorf("it owns %d arcs still", n)
			}
			return nil
		})
		gone := procs[1:]
		for _, p := range gone {
			c.kill(p)
		}
		for _, p := range gone {
			back := c.restart(p.id, p.addr, p.store)
			c.eventually(time.Minute, func() error { return back.Join(c.t.Context(), []string{procs[0].addr}) })
		}
		full.strain.Store(nil)
		c.converge(time.Minute)
		c.wantValue(procs[0], "k", "v")
	})
}

// relieved returns a ring of three servers, and their strainedStores.
func (c *cluster) relieved(vnodes int) (procs []*process, stores []*strainedStore) {
	for i := range 3 {
		s := &strainedStore{Memory: store.NewMemory()}
		id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: vnodes}
		procs, stores = append(procs, c.restart(id, fmt.Sprintf("10.0.0.%d:7400", i+1), s)), append(stores, s)
	}
	c.assemble(procs)
	c.putMany(200)
	c.converge(time.Minute)
	return procs, stores
}

// If the stores are briefly slow one after another, not all servers step aside. A server that has stepped aside cannot
// take over keys, even if its store has recovered.
func TestReliefOneByOne(t *testing.T) {
	inCluster(t, 605, node.DefaultConfig(), func(c *cluster) {
		procs, stores := c.relieved(4)
		k := c.countOn(counters(testtier.Pick(4, 12)), procs)
		slow := errors.New("slow disk")
		for _, s := range stores {
			s.strain.Store(&slow)
			time.Sleep(2 * time.Second)
			s.strain.Store(nil)
			time.Sleep(time.Second)
		}
		if procs[1].Owned() == 0 || procs[2].Owned() == 0 {
			t.Error("more than one of three has stepped aside")
		}
		time.Sleep(15 * time.Second)
		c.wantNoGap(k, stepAsideGap)
	})
}

// If a server's neighbors are unreachable when it takes its positions back, it still regains all of them later.
func TestReliefEndsWhileCutOff(t *testing.T) {
	inCluster(t, 606, node.DefaultConfig(), func(c *cluster) {
		procs, stores := c.relieved(4)
		slow := errors.New("slow disk")
		stores[0].strain.Store(&slow)
		time.Sleep(2 * time.Second)
		stores[0].strain.Store(nil)
		time.Sleep(9 * time.Second)
		cut := func(fault error) {
			for _, p := range procs[1:] {
				c.setFault(procs[0].addr+">"+p.addr, fault)
			}
		}
		cut(node.ErrUnreachable)
		time.Sleep(3 * time.Second)
		cut(nil)
		c.converge(5 * time.Minute)
	})
}

// A server with a single virtual node can run lookups while it waits for its neighbors to accept that node again.
func TestReliefEndsWithOneNode(t *testing.T) {
	inCluster(t, 607, node.DefaultConfig(), func(c *cluster) {
		procs, stores := c.relieved(1)
		slow := errors.New("slow disk")
		stores[0].strain.Store(&slow)
		c.eventually(5*time.Second, func() error {
			if procs[0].Owned() > 0 {
				return errors.New("it has not stepped aside")
			}
			return nil
		})
		stores[0].strain.Store(nil)
		c.setFar(procs[1].addr, 20*time.Millisecond) // so that rejoining takes a while
		for procs[0].Owned() == 0 {
			if _, err := procs[0].Lookup(c.t.Context(), procs[1].Nodes()[0].ID); err != nil {
				c.t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
	})
}

// While the old owner is serving, a joining server copies its share slowly, so that clients have priority. If the old
// owner fails and no replica takes its place, clients have to wait, so the joining server copies at full speed.
func TestHurriesWhenNobodyServes(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.RepairRate, cfg.BatchRecords = 10_000, 10 // one batch per second
	inCluster(t, 608, cfg, func(c *cluster) {
		c.peers = func(w *wire) node.Peers { return struct{ node.Peers }{w} } // without handovers
		procs := c.bootstrap(4, 1)
		c.converge(time.Minute)
		var keys [][]byte
		for i := range 1000 {
			keys = append(keys, fmt.Appendf(nil, "key-%d", i))
			c.put(procs[0], string(keys[i]), strings.Repeat("x", 1000))
		}
		var id node.Identity
		var share [][]byte // the keys of the joining server
		for i := byte(1); len(share) < 200; i++ {
			id = node.Identity{Process: [16]byte{9, i}, VNodes: 1}
			all := append(liveRefs(c), id.Refs("10.0.9.9:7400")...)
			share = slices.DeleteFunc(slices.Clone(keys), func(k []byte) bool { return successorIn(all, ring.Hash(k)).Addr != "10.0.9.9:7400" })
		}
		late := c.restart(id, "10.0.9.9:7400", store.NewMemory())
		if err := late.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		old := c.do(late, node.Op{Kind: node.OpGet, Key: share[0]}).Owner
		if old.Addr == late.addr {
			c.t.Fatal("it has copied its share already")
		}
		c.kill(c.processAt(old.Addr))
		c.eventually(5*time.Second, func() error {
			r, err := late.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: share[0]})
			if err == nil && r.Owner.Addr != late.addr {
				return fmt.Errorf("%v is the owner", r.Owner)
			}
			return err
		})
	})
}
