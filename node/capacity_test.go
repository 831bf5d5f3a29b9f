package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// withCapacities starts a ring of in-memory servers with the given capacities in bytes.
func (c *cluster) withCapacities(bytes ...int64) (procs []*process) {
	c.t.Helper()
	for i, most := range bytes {
		id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 8}
		procs = append(procs, c.restart(id, fmt.Sprintf("10.0.0.%d:7400", i+1), store.NewMemoryIn(store.NewCapacity(most))))
	}
	c.assemble(procs)
	c.converge(time.Minute)
	return procs
}

// fillUp writes keys until the given number of consecutive writes is rejected, and returns the stored keys. It checks
// that each rejected write is reported as not applied, and has had no effect.
func (c *cluster) fillUp(p *process, inARow int) (stored []string) {
	c.t.Helper()
	for i, refused := 0, 0; refused < inARow; i++ {
		op := node.Op{Kind: node.OpPut, Key: fmt.Appendf(nil, "key-%d", i), Value: make([]byte, 4000)}
		switch _, err := p.Do(c.t.Context(), op); {
		case err == nil:
			stored, refused = append(stored, string(op.Key)), 0
		case errors.Is(err, node.ErrStoreFull) && !errors.Is(err, node.ErrUnknown):
			refused++
			if r, err := p.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: op.Key}); r.Found || err != nil {
				c.t.Fatalf("after %q was refused: found is %v, %v", op.Key, r.Found, err)
			}
		default:
			c.t.Fatalf("put %q, after %d that were stored: %v", op.Key, len(stored), err)
		}
	}
	return stored
}

// A full ring rejects writes without applying them, while reads, touches and deletes keep working. It accepts writes
// again once deletes have freed space.
func TestFullRing(t *testing.T) {
	const mib = 1 << 20
	for name, capacities := range map[string][]int64{
		"equals":    {mib, mib, mib, mib, mib},
		"one small": {mib, mib, mib / 4, mib, mib},
		"two small": {mib, mib / 4, mib / 4},
		"one large": {mib, mib / 4, mib / 4, mib / 4},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "two small" {
				testtier.FullOnly(t)
			}
			inCluster(t, 28, node.DefaultConfig(), func(c *cluster) {
				procs := c.withCapacities(capacities...)
				keys := c.fillUp(procs[0], 100)
				c.t.Logf("full with %d keys", len(keys))
				for i, key := range keys {
					r, err := procs[i%len(procs)].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)})
					if err != nil || !r.Found {
						c.t.Fatalf("get %q of a full ring: found is %v, %v", key, r.Found, err)
					}
				}
				if _, err := procs[1].Do(c.t.Context(), node.Op{Kind: node.OpTouch, Key: []byte(keys[0]), TTL: time.Hour}); err != nil {
					c.t.Fatalf("touch %q of a full ring: %v", keys[0], err)
				}
				for _, key := range keys {
					if _, err := procs[1].Do(c.t.Context(), node.Op{Kind: node.OpDelete, Key: []byte(key)}); err != nil {
						c.t.Fatalf("delete %q of a full ring: %v", key, err)
					}
				}
				time.Sleep(time.Second) // until the owners try the full replicas again
				for i := range len(keys) / 8 {
					if _, err := procs[0].Do(c.t.Context(), node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "again-", i), Value: make([]byte, 4000)}); err != nil {
						c.t.Fatalf("put %d after all was deleted: %v", i, err)
					}
				}
			})
		})
	}
}

// If the stores are full, `chord doctor` advises adding a server. The new server takes a share of the keys, and writes
// succeed again.
func TestAnotherProcessAddsCapacity(t *testing.T) {
	const mib = 1 << 20
	inCluster(t, 31, node.DefaultConfig(), func(c *cluster) {
		procs := c.withCapacities(mib, mib, mib)
		stored := c.fillUp(procs[0], 100)
		newcomer := c.restart(node.Identity{Process: [16]byte{9}, VNodes: 8}, "10.0.0.9:7400", store.NewMemoryIn(store.NewCapacity(mib)))
		if err := newcomer.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
			c.t.Fatal(err)
		}
		for i := range len(stored) / 8 {
			op := node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "again-", i), Value: make([]byte, 4000)}
			c.eventually(time.Minute, func() error { // until the former replicas have dropped their records
				_, err := procs[0].Do(c.t.Context(), op)
				return err
			})
		}
		for _, key := range stored {
			if r, err := newcomer.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)}); err != nil || !r.Found {
				c.t.Fatalf("get %q: found is %v, %v", key, r.Found, err)
			}
		}
	})
}

// If one of three servers is full, the others take over its keys. Adding a server frees space on the full one.
func TestAnotherProcessRelievesAFullOne(t *testing.T) {
	const mib = 1 << 20
	inCluster(t, 32, node.DefaultConfig(), func(c *cluster) {
		procs := c.withCapacities(mib/4, 4*mib, 4*mib)
		for i := 0; procs[0].store.Writable() == nil; i++ {
			c.put(procs[1], fmt.Sprint("key-", i), string(make([]byte, 4000)))
		}
		newcomer := c.restart(node.Identity{Process: [16]byte{9}, VNodes: 8}, "10.0.0.9:7400", store.NewMemoryIn(store.NewCapacity(4*mib)))
		if err := newcomer.Join(c.t.Context(), []string{procs[1].addr}); err != nil {
			c.t.Fatal(err)
		}
		c.eventually(5*time.Minute, procs[0].store.Writable)
	})
}

// A server can leave even if it has no space for the writes that it has missed, because it no longer needs to store
// them.
func TestFullProcessLeaves(t *testing.T) {
	const mib = 1 << 20
	for _, others := range []int{2, 3} {
		t.Run(fmt.Sprint(others, " others"), func(t *testing.T) {
			if others > 2 {
				testtier.FullOnly(t)
			}
			inCluster(t, 33, node.DefaultConfig(), func(c *cluster) {
				procs := c.withCapacities(append([]int64{mib / 4}, slices.Repeat([]int64{8 * mib}, others)...)...)
				for i := range 400 {
					op := node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "key-", i), Value: make([]byte, 4000)}
					c.eventually(time.Minute, func() error { // until it has stepped aside
						_, err := procs[1].Do(c.t.Context(), op)
						return err
					})
				}
				ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Minute)
				defer cancel()
				begin := time.Now()
				if err := procs[0].Withdraw(ctx); err != nil {
					c.t.Fatal(err)
				}
				c.t.Logf("it left within %v", time.Since(begin))
				c.kill(procs[0])
				c.converge(time.Minute)
				for i := range 400 {
					if r, err := procs[1].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: fmt.Append(nil, "key-", i)}); err != nil || !r.Found {
						c.t.Fatalf("key-%d: found is %v, %v", i, r.Found, err)
					}
				}
			})
		})
	}
}

// Expired values are removed to make space for a write, even before the periodic sweep has run.
func TestExpiryFreesCapacity(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.SweepInterval = time.Hour
	inCluster(t, 29, cfg, func(c *cluster) {
		procs := c.withCapacities(1<<20, 1<<20, 1<<20)
		op := node.Op{Kind: node.OpPut, Value: make([]byte, 4000), TTL: 10 * time.Second}
		var err error
		n := 0
		for ; err == nil; n++ {
			op.Key = fmt.Append(nil, "lease-", n)
			_, err = procs[0].Do(c.t.Context(), op)
		}
		if !errors.Is(err, node.ErrStoreFull) {
			c.t.Fatalf("after %d puts: %v", n, err)
		}
		time.Sleep(op.TTL + cfg.MaxClockAhead + time.Second)
		for i := range n / 2 {
			op.Key = fmt.Append(nil, "new-", i)
			if _, err := procs[0].Do(c.t.Context(), op); err != nil {
				c.t.Fatalf("put %d of %d after all have expired: %v", i, n/2, err)
			}
		}
	})
}

// crowded is a store that rejects all records while it is full, although Writable reports that it has space.
type crowded struct {
	*store.Memory
	full, slow atomic.Bool
	deaf       atomic.Bool // the store cannot save promises either
}

func (s *crowded) Apply(records []node.Record) ([]node.Version, error) {
	if s.full.Load() {
		return nil, node.ErrStoreFull
	}
	if s.slow.Load() {
		time.Sleep(5 * time.Millisecond)
	}
	return s.Memory.Apply(records)
}

func (s *crowded) SetDeeds(gone []ring.ID, promises []node.Promise) error {
	if s.deaf.Load() {
		return node.ErrStoreFull
	}
	return s.Memory.SetDeeds(gone, promises)
}

// A write for which only the owner has space is rolled back. The rollback must not also remove the write before it,
// which was still in flight when the second one arrived.
func TestTakenBackAlone(t *testing.T) {
	inCluster(t, 30, node.DefaultConfig(), func(c *cluster) {
		var procs []*process
		stores := make(map[*process]*crowded)
		for i := range 3 {
			s := &crowded{Memory: store.NewMemory()}
			p := c.restart(node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}, fmt.Sprintf("10.0.0.%d:7400", i+1), s)
			procs, stores[p] = append(procs, p), s
		}
		c.assemble(procs)
		c.converge(time.Minute)
		c.put(procs[0], "k", "old")
		owner := ownerOf(c, []byte("k"))
		others := slices.DeleteFunc(procs, func(p *process) bool { return p == owner })
		stores[others[0]].full.Store(true)
		c.setFar(others[1].addr, 100*time.Millisecond)
		slow := make(chan error, 1)
		owner.rt.Go(func() {
			_, err := owner.Do(c.t.Context(), put("k", "slow", node.Always))
			stores[others[1]].full.Store(true)
			slow <- err
		})
		time.Sleep(time.Millisecond)
		_, refused := owner.Do(c.t.Context(), put("k", "refused", node.Always))
		if err := <-slow; err != nil {
			c.t.Fatal(err)
		}
		wantIs(c.t, "a put for which only the owner has space", refused, node.ErrStoreFull)
		stores[others[0]].full.Store(false)
		stores[others[1]].full.Store(false)
		c.setFault(others[1].addr, errSilent)
		r, err := owner.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte("k")})
		if got := string(r.Value); err != nil || got != "slow" {
			c.t.Errorf("after a put was acknowledged, and another one got %v: %q, %v", refused, got, err)
		}
	})
}

// A put that all replicas but the owner have stored may already have been returned by a near read. The owner's next
// conditional operation must therefore be evaluated against that put.
func TestPutThatMissesItsOwner(t *testing.T) {
	inCluster(t, 31, node.DefaultConfig(), func(c *cluster) {
		s := &crowded{Memory: store.NewMemory()}
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s)
		c.assemble([]*process{p, c.start(1), c.start(1)})
		c.converge(time.Minute)
		key := c.ownKeys(p, 1)[0]
		first, err := p.Do(c.t.Context(), put(key, "first", node.Always))
		if err != nil {
			c.t.Fatal(err)
		}
		s.full.Store(true)
		_, err = p.Do(c.t.Context(), put(key, "second", node.Always))
		wantIs(c.t, "a put that the owner has no room for", err, node.ErrUnknown)
		s.full.Store(false)
		op := put(key, "third", node.IfVersion)
		op.Version = first.Version
		_, err = p.Do(c.t.Context(), op)
		wantIs(c.t, "a put in the place of the first", err, node.ErrCondition)
		c.wantValue(p, key, "second")
	})
}

// fullDisk behaves like a store on a full disk. Apply accepts only deletes and records that it has, while Replace may
// use a reserve of a given number of records.
type fullDisk struct {
	*store.Memory
	full    atomic.Bool
	reserve atomic.Int64
}

func (s *fullDisk) Writable() error {
	if s.full.Load() {
		return node.ErrStoreFull
	}
	return nil
}

func (s *fullDisk) Apply(records []node.Record) ([]node.Version, error) {
	for _, r := range records {
		if have, _ := s.VersionAt(r.Place, r.Key); s.full.Load() && !r.Tombstone && r.Version.Newer(have) {
			return nil, node.ErrStoreFull
		}
	}
	return s.Memory.Apply(records)
}

func (s *fullDisk) Replace(records []node.Record, stored []node.Version) ([]bool, error) {
	if s.full.Load() && s.reserve.Add(-int64(len(records))) < 0 {
		return nil, node.ErrStoreFull
	}
	return s.Memory.Replace(records, stored)
}

// withFullDisks starts a ring of n servers, writes the keys {t}a and {t}b, and then fills all disks.
func (c *cluster) withFullDisks(n int, reserve int64) (procs []*process) {
	for i := range n {
		id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}
		p := c.restart(id, fmt.Sprintf("10.0.0.%d:7400", i+1), &fullDisk{Memory: store.NewMemory()})
		p.SetPlacement(ring.BySlot)
		procs = append(procs, p)
	}
	c.assemble(procs)
	c.converge(time.Minute)
	c.put(procs[0], "{t}a", "long")
	c.put(procs[0], "{t}b", "long")
	time.Sleep(10 * delay) // until the last replica has both
	for _, p := range procs {
		p.store.(*fullDisk).reserve.Store(reserve)
		p.store.(*fullDisk).full.Store(true)
	}
	return procs
}

func shrink(key, value string, condition node.Condition) node.Op {
	op := put(key, value, condition)
	op.Shrinks = true
	return op
}

// A ring whose disks are all full still accepts the writes that drain it, and only those.
func TestShrinkingWritesOnFullDisks(t *testing.T) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " servers"), func(t *testing.T) {
			inCluster(t, 32, node.DefaultConfig(), func(c *cluster) {
				p := c.withFullDisks(n, 100)[0]
				_, err := p.Do(c.t.Context(), put("{t}a", "longer", node.Always))
				wantIs(c.t, "an ordinary put", err, node.ErrStoreFull)
				for _, condition := range []node.Condition{node.Always, node.IfPresent} {
					if _, err := p.Do(c.t.Context(), shrink("{t}a", condition.String(), condition)); err != nil {
						c.t.Fatalf("a shrinking put %v: %v", condition, err)
					}
					c.wantValue(p, "{t}a", condition.String())
				}
				err = c.txn(p, shrink("{t}a", "", node.Always), putOp("{t}b", "longer"))
				wantIs(c.t, "a transaction with an ordinary put", err, node.ErrStoreFull)
				if err := c.txn(p, shrink("{t}a", "s", node.Always), node.Op{Kind: node.OpDelete, Key: []byte("{t}b")}); err != nil {
					c.t.Fatalf("a shrinking transaction: %v", err)
				}
				c.wantValue(p, "{t}a", "s")
			})
		})
	}
}

// If the reserve runs out between the journal of a transaction and its keys, the transaction is rejected as a whole.
func TestTxnThatRunsOutOfSpace(t *testing.T) {
	inCluster(t, 33, node.DefaultConfig(), func(c *cluster) {
		p := c.withFullDisks(1, 2)[0] // enough for the journal and one key
		err := c.txn(p, shrink("{t}a", "s", node.Always), shrink("{t}b", "s", node.Always))
		if !errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrUnknown) {
			c.t.Errorf("got %v, want only %v", err, node.ErrStoreFull)
		}
		p.store.(*fullDisk).full.Store(false)
		c.converge(time.Minute)
		c.wantValue(p, "{t}a", "long")
		c.wantValue(p, "{t}b", "long")
	})
}

// Writes that only claim to shrink cannot use up the memory that deletes need.
func TestShrinkingWritesLeaveCapacityForDeletes(t *testing.T) {
	inCluster(t, 34, node.DefaultConfig(), func(c *cluster) {
		p := c.withCapacities(1 << 20)[0]
		keys := c.fillUp(p, 1)
		admitted := 0
		for ; admitted < len(keys); admitted++ {
			if _, err := p.Do(c.t.Context(), shrink(fmt.Sprint("more-", admitted), string(make([]byte, 4000)), node.IfAbsent)); err != nil {
				wantIs(c.t, "a shrinking put beyond the reserve", err, node.ErrStoreFull)
				break
			}
		}
		if admitted == 0 || admitted > len(keys)/3 {
			c.t.Errorf("a store with %d keys admitted %d more, want about a quarter", len(keys), admitted)
		}
		if _, err := p.Do(c.t.Context(), node.Op{Kind: node.OpDelete, Key: []byte(keys[0])}); err != nil {
			c.t.Errorf("a delete afterward: %v", err)
		}
	})
}
