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

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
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

// Every acknowledged write survives the loss of one server. Repair then restores the lost replicas, so that another
// server may fail. After restarts, joins and leaves, each key has exactly the right number of replicas.
func TestDataSurvivesChurn(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.Grace = 0
	for seed := range testtier.Pick[uint64](1, 2) {
		inCluster(t, seed, cfg, func(c *cluster) {
			procs := c.bootstrap(5, testtier.Pick(2, 8))
			keys := c.putMany(testtier.Pick(100, 500))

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

// Every write that was acknowledged while a server crashed is readable afterward.
func TestWritesDuringACrash(t *testing.T) {
	for seed := range testtier.Pick[uint64](2, 5) {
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
		// A deleted key stays deleted when a replica that has missed the delete returns.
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
		// Once the ring knows that too few servers are left, the write is not sent, so its outcome is known.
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

// A retried request takes effect once, even after another write. That holds at the same owner and after a failover, but
// the new owner cannot tell which of the two writes came first.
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

// If a read finds that the replicas disagree, it repairs them before it responds.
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

// stopping is a network in which some servers respond to reads but accept no records, like a server that is about to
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

// A record that only one replica has is not returned until a second replica has stored it. If no other replica accepts
// the record, the read fails.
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

// A server that is about to stop keeps its records, even if its peers already consider it down, because it may restart
// at once.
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

// Comparing equal replicas takes a constant number of messages. Otherwise the cost is proportional to the difference.
func TestRepairCost(t *testing.T) {
	inCluster(t, 5, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 1)
		keys := c.putMany(3000)
		c.converge(time.Minute)
		c.copies(time.Minute, keys)
		count := func() int {
			before := c.callsMade()
			time.Sleep(2 * c.cfg.RepairInterval)
			return c.callsMade() - before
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

// All servers crash at once, and restart one by one. A read may fail until enough of them are back, but it never
// reports an acknowledged key as missing.
func TestWholeRingRestart(t *testing.T) {
	for seed := range testtier.Pick[uint64](1, 3) {
		inCluster(t, seed, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(5, testtier.Pick(4, 8))
			keys := c.putMany(testtier.Pick(50, 300))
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

// All servers crash at once, and restart one by one. While the replicas with the newest value are down, no read returns
// an overwritten value, and no append builds on one.
func TestWholeRingRestartReadsNothingOld(t *testing.T) {
	for seed := range testtier.Pick[uint64](1, 5) {
		inCluster(t, seed, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(5, 2)
			keys := c.putMany(200)
			c.copies(30*time.Second, keys)
			write, _ := c.cfg.Quorums()
			for _, key := range keys { // the last acknowledged write is on W of the N replicas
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
				if i == 0 {
					if err := back.Create(); err != nil {
						c.t.Fatal(err)
					}
				} else if err := back.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
					c.t.Fatal(err)
				}
				for n, key := range keys {
					if n%2 == 0 {
						_, _ = back.Do(c.t.Context(), node.Op{Kind: node.OpAppend, Key: key, Value: []byte("1")}) // the read below shows which value the append has used
					}
					r, err := back.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: key})
					if err != nil {
						refused++
					} else if len(r.Value) == 0 || strings.Trim(string(r.Value), "1") != "" {
						c.t.Fatalf("%d of 5 are back: %q is %q, which was replaced", i+1, key, r.Value)
					}
				}
				time.Sleep(700 * time.Millisecond) // long enough for an election, if the servers did not wait for the missing replicas
			}
			c.t.Logf("%d of %d reads were refused", refused, len(procs)*len(keys))
			c.converge(30 * time.Second)
			for i := 1; i < len(keys); i += 2 {
				c.wantValue(c.all()[0], string(keys[i]), "1")
			}
		})
	}
}

// A server crashes in a ring that has only just formed. The successor lists still lack the newest nodes, and no
// replicas are in sync yet.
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
					for _, key := range keys[:testtier.Pick(len(keys)/10, len(keys))] {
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

// fillable is a store that is sometimes full, although Writable reports that it has space.
type fillable struct {
	node.Store
	full atomic.Bool
}

// fillable returns a ring of three servers with fillable stores.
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

// If too few replicas have space for a write, the write is not applied, and the error says so.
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
		for range 3 { // the owner's record of the full replicas expires between the attempts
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

// A put that was rejected for lack of space stays rejected. A late duplicate of it does not overwrite a write that has
// been acknowledged since. That also holds for a key with a History.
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
