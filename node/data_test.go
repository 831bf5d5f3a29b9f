package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/raced"
	"github.com/chordkv/chord/internal/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

func (c *cluster) putMany(n int) [][]byte {
	c.t.Helper()
	procs := c.all()
	var keys [][]byte
	for i := range n {
		key := fmt.Sprint("key", i)
		c.put(procs[i%len(procs)], key, "value of "+key)
		keys = append(keys, []byte(key))
	}
	return keys
}

func (c *cluster) wantAll(keys [][]byte) {
	c.t.Helper()
	procs := c.all()
	for i, key := range keys {
		c.wantValue(procs[i%len(procs)], string(key), "value of "+string(key))
	}
}

// The first promise: whatever is acknowledged survives the death of one process, repair makes the lost copies again,
// and then another may die; what comes back, joins or leaves ends with exactly what it should hold.
func TestDataSurvivesChurn(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.Grace = 0
	for seed := range testtier.Pick[uint64](1, 2) {
		inCluster(t, seed, cfg, func(c *cluster) {
			procs := c.bootstrap(5, 8)
			keys := c.putMany(500)

			c.kill(procs[1])
			c.wantAll(keys)
			c.converge(30 * time.Second)
			c.copies(30*time.Second, keys)

			c.kill(procs[3])
			c.wantAll(keys)
			c.converge(30 * time.Second)
			c.copies(30*time.Second, keys)

			for _, p := range []*process{procs[1], procs[3]} {
				back := c.restart(p.id, p.addr, p.store)
				if err := back.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
					c.t.Fatal(err)
				}
				c.wantAll(keys)
			}
			c.converge(30 * time.Second)
			c.copies(30*time.Second, keys)

			c.join(procs[2], 8)
			c.wantAll(keys)
			c.converge(30 * time.Second)
			c.copies(30*time.Second, keys)

			leaver := procs[4]
			if err := leaver.Leave(c.t.Context()); err != nil {
				c.t.Fatal(err)
			}
			c.kill(leaver)
			c.wantAll(keys)
			c.converge(30 * time.Second)
			c.copies(30*time.Second, keys)
		})
	}
}

// Every write that was acknowledged while a process died in the middle is readable, at once and later.
func TestWritesDuringACrash(t *testing.T) {
	for seed := range uint64(5) {
		inCluster(t, 100+seed, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(5, 4)
			var acked [][]byte
			for i := range 600 {
				switch {
				case i == 200 && seed%2 == 0:
					c.kill(procs[1])
				case i == 200:
					c.setFault(procs[2].addr, errSilent)
				}
				key := []byte(fmt.Sprint("key", i))
				ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
				_, err := procs[0].Do(ctx, node.Op{Kind: node.OpPut, Key: key, Value: append([]byte("value of "), key...)})
				cancel()
				if err == nil {
					acked = append(acked, key)
				} else if !errors.Is(err, node.ErrUnknown) && !errors.Is(err, node.ErrNoRoute) {
					c.t.Errorf("put %q: %v", key, err)
				}
			}
			if len(acked) < 590 {
				c.t.Errorf("%d of 600 writes acknowledged, want nearly all", len(acked))
			}
			for _, key := range acked {
				c.wantValue(procs[0], string(key), "value of "+string(key))
			}
		})
	}
}

func TestDeleteAndOverwrite(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(4, 4)
		for i, want := range []bool{false, true} {
			r, err := procs[i].Do(c.t.Context(), node.Op{Kind: node.OpPut, Key: []byte("k"), Value: []byte([]string{"one", "two"}[i])})
			if err != nil || r.Found != want {
				c.t.Fatalf("put %d: found %v, error %v; want found %v", i, r.Found, err, want)
			}
		}
		c.wantValue(procs[2], "k", "two")
		for want := true; ; want = false {
			r, err := procs[3].Do(c.t.Context(), node.Op{Kind: node.OpDelete, Key: []byte("k")})
			if err != nil || r.Found != want {
				c.t.Fatalf("delete: found %v, error %v; want found %v", r.Found, err, want)
			}
			if !want {
				break
			}
		}
		r, err := procs[0].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("k")})
		if err != nil || r.Found || r.Version.IsZero() {
			c.t.Errorf("get of a deleted key: got %+v, %v; want not found, with the version of the delete", r, err)
		}
		// A deleted key stays deleted when a replica that slept through the delete comes back.
		c.put(procs[0], "ghost", "boo")
		sleeper := procs[1]
		c.kill(sleeper)
		if _, err := procs[0].Do(c.t.Context(), node.Op{Kind: node.OpDelete, Key: []byte("ghost")}); err != nil {
			c.t.Fatal(err)
		}
		back := c.restart(sleeper.id, sleeper.addr, sleeper.store)
		if err := back.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
			c.t.Fatal(err)
		}
		for range 3 {
			for _, p := range c.all() {
				r, err := p.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("ghost")})
				if err != nil || r.Found {
					c.t.Fatalf("get of a deleted key: got %+v, %v", r, err)
				}
			}
			time.Sleep(10 * time.Second)
		}
	})
}

func TestLevels(t *testing.T) {
	cfg := node.DefaultConfig()
	inCluster(t, 1, cfg, func(c *cluster) {
		procs := c.bootstrap(3, 4)
		c.converge(30 * time.Second)
		op := node.Op{Kind: node.OpPut, Key: []byte("k"), Value: []byte("v")}
		for level, want := range map[node.Level]int{node.LevelOne: 1, node.LevelQuorum: 2, node.LevelAll: 3} {
			op.Level = level
			r, err := procs[0].Do(c.t.Context(), op)
			if err != nil || r.Acks < want {
				c.t.Errorf("put at %v: %d acks, %v; want at least %d", level, r.Acks, err, want)
			}
		}
		c.kill(procs[2])
		c.eventually(10*time.Second, func() error {
			op.Level = node.LevelQuorum
			_, err := procs[0].Do(c.t.Context(), op)
			return err
		})
		op.Level = node.LevelAll
		_, err := procs[0].Do(c.t.Context(), op)
		wantIs(c.t, "put at all with 2 of 3 processes", err, node.ErrConsistency)
		c.kill(procs[1])
		c.eventually(20*time.Second, func() error {
			_, err := procs[0].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("k"), Level: node.LevelOne})
			return err
		})
		_, err = procs[0].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("k")})
		wantIs(c.t, "get at quorum with 1 of 3 processes", err, node.ErrConsistency)
		// Once the ring knows that there are too few processes, nothing is sent and the outcome is known.
		op.Level = node.LevelQuorum
		c.eventually(10*time.Second, func() error {
			if _, err := procs[0].Do(c.t.Context(), op); !errors.Is(err, node.ErrConsistency) || errors.Is(err, node.ErrUnknown) {
				return fmt.Errorf("put at quorum with 1 of 3 processes: got %w, want only %w", err, node.ErrConsistency)
			}
			return nil
		})
	})
}

func TestLimits(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.MaxValueBytes = 100
	inCluster(t, 1, cfg, func(c *cluster) {
		p := c.bootstrap(3, 1)[0]
		for _, op := range []node.Op{
			{Kind: node.OpPut},
			{Kind: node.OpPut, Key: make([]byte, cfg.MaxKeyBytes+1)},
			{Kind: node.OpPut, Key: []byte("k"), Value: make([]byte, 101)},
			{Kind: 77, Key: []byte("k")},
			{Kind: node.OpGet, Key: []byte("k"), Level: 77},
		} {
			_, err := p.Do(c.t.Context(), op)
			wantIs(c.t, fmt.Sprintf("%v of a key of %d and a value of %d bytes", op.Kind, len(op.Key), len(op.Value)), err, node.ErrInvalid)
		}
		for _, key := range []string{"\x00", "a\x00b", "\xff\xfe", string(make([]byte, cfg.MaxKeyBytes))} {
			c.put(p, key, "fine")
			c.wantValue(p, key, "fine")
		}
		c.put(p, "empty", "")
		c.wantValue(p, "empty", "")
	})
}

// A request that is repeated takes effect once, even after another write, at the same owner and at the one that
// replaced it; that one cannot tell which of the two was first.
func TestRepeatedRequest(t *testing.T) {
	inCluster(t, 2, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(5, 1)
		c.converge(30 * time.Second)
		first := node.Op{Kind: node.OpPut, Key: []byte("k"), Value: []byte("first"), Request: node.RequestID{1}}
		r, err := procs[0].Do(c.t.Context(), first)
		if err != nil {
			c.t.Fatal(err)
		}
		repeat := func() {
			t.Helper()
			first.Retry = true
			again, err := procs[0].Do(c.t.Context(), first)
			if err != nil || again.Version != r.Version {
				c.t.Fatalf("repeated put: version %v, error %v; want %v", again.Version, err, r.Version)
			}
		}
		repeat()
		c.wantValue(procs[0], "k", "first")
		c.put(procs[1], "k", "second")
		repeat()
		c.wantValue(procs[2], "k", "second")
		for _, p := range procs[1:] {
			if p.addr == r.Owner.Addr {
				c.kill(p)
			}
		}
		_, err = procs[0].Do(c.t.Context(), first)
		wantIs(t, "repeated at the next owner, after another write", err, node.ErrForgotten)
		c.wantValue(procs[0], "k", "second")
	})
}

func ownerOf(c *cluster, key []byte) *process {
	ref := successorIn(liveRefs(c), ring.Hash(key))
	for _, p := range c.all() {
		if p.addr == ref.Addr {
			return p
		}
	}
	c.t.Fatal("no owner")
	return nil
}

// A read that finds replicas disagreeing repairs them before it answers.
func TestReadRepair(t *testing.T) {
	inCluster(t, 4, node.DefaultConfig(), func(c *cluster) {
		c.peers = func(w *wire) node.Peers { return elder{w} }
		c.bootstrap(3, 1)
		c.converge(30 * time.Second)
		key := []byte("k")
		owner := ownerOf(c, key)
		v := node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 77}
		if _, err := owner.disk().Apply([]node.Record{{Key: key, Value: []byte("lonely"), Version: v}}); err != nil {
			c.t.Fatal(err)
		}
		c.wantValue(c.all()[0], "k", "lonely")
		holders := 0
		for _, p := range c.all() {
			if r, ok, _ := p.disk().Get(key); ok && r.Version == v && bytes.Equal(r.Value, []byte("lonely")) {
				holders++
			}
		}
		if holders < 2 {
			c.t.Errorf("%d replicas have what was read, want at least 2", holders)
		}
	})
}

// stopping is a network in which some processes answer reads, but take no records any more, as one that is about to
// leave.
type stopping struct {
	elder
	refuse map[string]bool // by address
}

func (s stopping) Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) ([]node.Version, error) {
	if s.refuse[to.Addr] {
		return nil, node.ErrNotReady
	}
	return s.wire.Apply(ctx, to, by, records, replaces)
}

// What only one replica has is not returned before another has taken it: any of them, and if none does it is an error.
func TestReadRepairIsRefused(t *testing.T) {
	for refusing := range 3 {
		inCluster(t, 4, node.DefaultConfig(), func(c *cluster) {
			refuse := map[string]bool{}
			c.peers = func(w *wire) node.Peers { return stopping{elder{w}, refuse} }
			c.bootstrap(3, 1)
			c.converge(30 * time.Second)
			key := []byte("k")
			owner := ownerOf(c, key)
			c.wantAbsent(owner, "k", node.LevelQuorum)
			v := node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 77}
			if _, err := owner.disk().Apply([]node.Record{{Key: key, Value: []byte("lonely"), Version: v}}); err != nil {
				c.t.Fatal(err)
			}
			for _, r := range owner.Status().Nodes[0].View.Succs[:refusing] {
				refuse[r.Addr] = true
			}
			r, err := owner.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: key})
			if have := len(c.with(key)); refusing < 2 && (err != nil || string(r.Value) != "lonely" || have < 2) {
				c.t.Errorf("with %d replicas that refuse: got %q, %v, which %d have", refusing, r.Value, err, have)
			} else if refusing == 2 && !errors.Is(err, node.ErrConsistency) {
				c.t.Errorf("with two replicas that refuse: got %q, %v, want an error", r.Value, err)
			}
		})
	}
}

// A process that is about to stop, and that its peers miss already, keeps what it has: it may be back at once.
func TestStopSoonKeepsRecords(t *testing.T) {
	inCluster(t, 6, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(5, 2)
		keys := c.putMany(300)
		c.converge(30 * time.Second)
		c.copies(30*time.Second, keys)
		p := procs[2]
		want := p.store.Stats().Records
		p.StopSoon()
		c.setFault(p.addr, errSilent)
		time.Sleep(4 * c.cfg.SweepInterval)
		if got := p.store.Stats().Records; got < want || want == 0 {
			t.Errorf("%d of %d records are left", got, want)
		}
	})
}

// Equal replicas compare themselves with a constant number of messages; a difference costs in proportion to itself.
func TestRepairCost(t *testing.T) {
	inCluster(t, 5, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 1)
		keys := c.putMany(3000)
		c.converge(time.Minute)
		c.copies(time.Minute, keys)
		count := func() int {
			c.mu.Lock()
			defer c.mu.Unlock()
			before := c.calls
			c.mu.Unlock()
			time.Sleep(2 * c.cfg.RepairInterval)
			c.mu.Lock()
			return c.calls - before
		}
		equal := count()
		for _, key := range keys[:3] {
			v, _ := procs[0].disk().Version(key)
			if n, err := procs[0].disk().Drop([]node.Entry{{Key: key, Version: v}}); n != 1 || err != nil {
				c.t.Fatalf("drop %q: %d, %v", key, n, err)
			}
		}
		different := count()
		c.copies(time.Second, keys)
		if different > equal+100 {
			c.t.Errorf("3 lost copies of %d cost %d calls over %d", len(keys), different-equal, equal)
		}
	})
}

func groupOf(c *cluster, key []byte) []string {
	owner := successorIn(liveRefs(c), ring.Hash(key))
	var addrs []string
	for _, v := range c.views() {
		if v.Self == owner {
			for _, r := range v.Group(c.cfg.Replicas) {
				addrs = append(addrs, r.Addr)
			}
		}
	}
	return addrs
}

// All processes die at once and come back one by one. Until enough are back a read may fail, but it never denies what
// was acknowledged.
func TestWholeRingRestart(t *testing.T) {
	for seed := range testtier.Pick[uint64](1, 3) {
		inCluster(t, seed, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(5, 8)
			keys := c.putMany(300)
			c.copies(30*time.Second, keys)
			for _, p := range procs {
				c.kill(p)
			}
			time.Sleep(time.Minute)
			denied := func(when string) {
				for _, p := range c.all() {
					for _, key := range keys {
						r, err := p.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: key})
						if err == nil && !r.Found {
							c.t.Fatalf("%s: %q is denied by %s", when, key, p.addr)
						}
					}
				}
			}
			var addrs []string
			for _, p := range procs {
				addrs = append(addrs, p.addr)
			}
			for i, p := range procs {
				back := c.restart(p.id, p.addr, p.store)
				back.Recall(addrs)
				if i == 0 {
					if err := back.Create(); err != nil {
						c.t.Fatal(err)
					}
				} else if err := back.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
					c.t.Fatal(err)
				}
				denied(fmt.Sprint(i+1, " of 5 are back"))
			}
			c.converge(30 * time.Second)
			c.wantAll(keys)
			c.copies(30*time.Second, keys)
		})
	}
}

// All processes die at once and come back one by one, knowing of each other that they do. Nobody reads, nor adds to, a
// value that was replaced, while those that have the new one are missing.
func TestWholeRingRestartReadsNothingOld(t *testing.T) {
	for seed := range uint64(5) {
		inCluster(t, seed, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(5, 2)
			keys := c.putMany(200)
			c.copies(30*time.Second, keys)
			write, _ := c.cfg.Quorums()
			for _, key := range keys { // what was acknowledged last is with W of the N replicas
				group := groupOf(c, key)
				v := node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 77}
				for _, addr := range group[:write] {
					if _, err := c.procs[addr].disk().Apply([]node.Record{{Key: key, Value: []byte("1"), Version: v}}); err != nil {
						c.t.Fatal(err)
					}
				}
			}
			for _, p := range procs {
				c.kill(p)
			}
			time.Sleep(time.Second)
			refused := 0
			for i, p := range procs {
				back := c.restart(p.id, p.addr, p.store)
				for _, other := range procs[i+1:] {
					_ = other
				}
				if i == 0 {
					if err := back.Create(); err != nil {
						c.t.Fatal(err)
					}
				} else if err := back.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
					c.t.Fatal(err)
				}
				for n, key := range keys {
					if n%2 == 0 {
						_, _ = back.Do(c.t.Context(), node.Op{Kind: node.OpAppend, Key: key, Value: []byte("1")}) // what it was added to shows
					}
					r, err := back.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: key})
					if err != nil {
						refused++
					} else if len(r.Value) == 0 || strings.Trim(string(r.Value), "1") != "" {
						c.t.Fatalf("%d of 5 are back: %q is %q, which was replaced", i+1, key, r.Value)
					}
				}
				time.Sleep(700 * time.Millisecond) // enough to settle, if nobody was awaited
			}
			c.t.Logf("%d of %d reads were refused", refused, len(procs)*len(keys))
			c.converge(30 * time.Second)
			for i := 1; i < len(keys); i += 2 {
				c.wantValue(c.all()[0], string(keys[i]), "1")
			}
		})
	}
}

// A process dies in a ring that has only just come to be: successor lists still lack the newest nodes, nothing is
// settled.
func TestCrashInAYoungRing(t *testing.T) {
	seeds := testtier.Pick[uint64](2, 20)
	if raced.Enabled {
		seeds = min(seeds, 4)
	}
	for seed := range seeds {
		inCluster(t, seed, node.DefaultConfig(), func(c *cluster) {
			first := c.start(4)
			if err := first.Create(); err != nil {
				c.t.Fatal(err)
			}
			for range 3 {
				c.join(first, 4)
			}
			var keys [][]byte
			for i := range 300 {
				key := fmt.Sprint("key", i)
				op := node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("value of " + key)}
				if _, err := c.all()[i%4].Do(c.t.Context(), op); err == nil {
					keys = append(keys, op.Key)
				}
			}
			time.Sleep(time.Duration(seed) * 200 * time.Millisecond)
			c.kill(first)
			for range 20 {
				for _, p := range c.all() {
					for _, key := range keys {
						r, err := p.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: key})
						if err == nil && !r.Found {
							c.t.Fatalf("%q is denied by %s, served by %v for %v", key, p.addr, r.Owner, r.Arc)
						}
					}
				}
				time.Sleep(200 * time.Millisecond)
			}
		})
	}
}

// fillable is a store that has room only at times, and cannot tell beforehand.
type fillable struct {
	node.Store
	full atomic.Bool
}

// fillable returns a ring of three processes with such stores.
func (c *cluster) fillable() (procs []*process, stores []*fillable) {
	for i := range 3 {
		s := &fillable{Store: store.NewMemory()}
		id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}
		procs, stores = append(procs, c.restart(id, fmt.Sprintf("10.0.0.%d:7400", i+1), s)), append(stores, s)
	}
	c.assemble(procs)
	c.converge(time.Minute)
	return procs, stores
}

func (r *fillable) Apply(records []node.Record) ([]node.Version, error) {
	if r.full.Load() {
		return nil, fmt.Errorf("apply: %w", node.ErrStoreFull)
	}
	return r.Store.Apply(records)
}

// TestFullStores: a write for which too few replicas had room was not applied, and says so.
func TestFullStores(t *testing.T) {
	inCluster(t, 141, node.DefaultConfig(), func(c *cluster) {
		procs, stores := c.fillable()
		op := node.Op{Kind: node.OpPut, Key: []byte("key"), Value: []byte("before"), Level: node.LevelQuorum}
		before, err := procs[0].Do(c.t.Context(), op)
		if err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(time.Second) // the third replica has it too
		for _, s := range stores {
			s.full.Store(true)
		}
		op.Value = []byte("after")
		if _, err := procs[0].Do(c.t.Context(), op); !errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrUnknown) {
			c.t.Errorf("without room anywhere: got %v, want node.ErrStoreFull and that nothing was applied", err)
		}
		c.wantValue(procs[0], "key", "before")
		stores[slices.IndexFunc(procs, func(p *process) bool { return p.addr == before.Owner.Addr })].full.Store(false)
		op.Request = node.RequestID{1}
		for range 3 { // what is known of the others grows old between
			if _, err := procs[0].Do(c.t.Context(), op); !errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrUnknown) {
				c.t.Errorf("with room at the owner alone: got %v, want node.ErrStoreFull and that nothing was applied", err)
			}
			c.wantValue(procs[0], "key", "before")
			time.Sleep(time.Second)
		}
		for _, s := range stores {
			s.full.Store(false)
		}
		time.Sleep(time.Second)
		c.put(procs[0], "key", "at last")
		c.wantValue(procs[0], "key", "at last")
	})
}

// A put that was refused for want of room stays so: a copy of its message that arrives late does not undo what has been
// acknowledged since, also where the key remembers the outcomes of earlier writes.
func TestRefusedForGood(t *testing.T) {
	inCluster(t, 142, node.DefaultConfig(), func(c *cluster) {
		procs, stores := c.fillable()
		c.do(procs[0], node.Op{Kind: node.OpAppend, Key: []byte("built"), Value: []byte("before")})
		for n, key := range []string{"plain", "built"} {
			put := node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("refused"), Request: node.RequestID{byte(n + 1)}}
			refused := func() {
				if _, err := procs[0].Do(c.t.Context(), put); !errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrUnknown) {
					c.t.Errorf("%s: got %v, want node.ErrStoreFull and that nothing was applied", key, err)
				}
			}
			owner := c.owner(key).addr
			for i, s := range stores {
				s.full.Store(procs[i].addr != owner)
			}
			refused()
			for _, s := range stores {
				s.full.Store(false)
			}
			time.Sleep(time.Second)
			c.put(procs[0], key, "acknowledged")
			refused()
			c.wantValue(procs[0], key, "acknowledged")
		}
	})
}
