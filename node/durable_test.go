package node_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// syncingStore shows a write to readers at once and then takes a while to sync it, as a store on disk does.
type syncingStore struct {
	*store.Memory
	syncTime  atomic.Int64
	syncFails atomic.Bool
	broken    atomic.Bool // a sync has failed
}

func (s *syncingStore) sync(err error) error {
	time.Sleep(time.Duration(s.syncTime.Load()))
	if s.syncFails.Load() {
		s.broken.Store(true)
		return node.ErrStore
	}
	return err
}

func (s *syncingStore) Apply(records []node.Record) ([]node.Version, error) {
	versions, err := s.Memory.Apply(records)
	return versions, s.sync(err)
}

func (s *syncingStore) Replace(records []node.Record, stored []node.Version) ([]bool, error) {
	done, err := s.Memory.Replace(records, stored)
	return done, s.sync(err)
}

func (s *syncingStore) VersionAt(at ring.ID, key []byte) (node.Version, error) {
	if s.broken.Load() {
		return node.Version{}, node.ErrStore
	}
	return s.Memory.VersionAt(at, key)
}

const (
	slowSync = 500 * time.Millisecond
	hotKey   = "{tag}hot"
	quietKey = "{tag}quiet"
)

// inSyncingCluster runs f on a ring of n servers that all replicate hotKey and quietKey. The owner of both keys is
// procs[0], and stores[i] belongs to procs[i].
func inSyncingCluster(t *testing.T, n int, f func(c *cluster, procs []*process, stores []*syncingStore)) {
	t.Helper()
	cfg := node.DefaultConfig()
	cfg.Replicas = n
	inCluster(t, 500, cfg, func(c *cluster) {
		var procs []*process
		for i := range n {
			id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}
			p := c.restart(id, fmt.Sprintf("10.0.0.%d:7400", i+1), &syncingStore{Memory: store.NewMemory()})
			p.SetPlacement(ring.BySlot)
			procs = append(procs, p)
		}
		c.assemble(procs)
		c.converge(time.Minute)
		c.hearAll() // enables near reads
		owner := successorIn(liveRefs(c), ring.BySlot.Of([]byte(hotKey)))
		for i, p := range procs {
			if p.addr == owner.Addr {
				procs[0], procs[i] = p, procs[0]
			}
		}
		c.put(procs[0], hotKey, "old")
		c.put(procs[0], quietKey, "old")
		time.Sleep(10 * delay) // until the last replica has both
		var stores []*syncingStore
		for _, p := range procs {
			stores = append(stores, p.store.(*syncingStore))
		}
		f(c, procs, stores)
	})
}

// overwriteHotKey starts a write of hotKey, and returns once every replica shows it. The channel is closed when the
// write has ended.
func (c *cluster) overwriteHotKey(owner *process) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = owner.Do(c.t.Context(), putOp(hotKey, "new")) // the tests judge what reads return
	}()
	time.Sleep(2 * delay)
	for _, p := range c.all() {
		if r, _, _ := p.disk().Get([]byte(hotKey)); string(r.Value) != "new" {
			c.t.Fatalf("%s shows %q, want the write in flight", p.addr, r.Value)
		}
	}
	return done
}

// Whatever exposes a record to a client does so only after a majority has synced it. Until then, a crash of the whole
// replica set would roll the record back.
func TestReadsReturnOnlyDurableRecords(t *testing.T) {
	get := func(p *process, level node.Level) (node.Version, error) {
		r, err := p.Do(context.Background(), node.Op{Kind: node.OpGet, Key: []byte(hotKey), Level: level})
		return r.Version, err
	}
	exposedBy := func(_ node.Result, err error) (node.Version, error) {
		var unmet *node.ConditionError
		if errors.As(err, &unmet) {
			return unmet.Version, nil
		}
		return node.Version{}, fmt.Errorf("got %v, want a failed condition", err)
	}
	readers := []struct {
		name string
		read func(c *cluster, owner, other *process) (node.Version, error)
	}{
		{"get at the owner", func(_ *cluster, owner, _ *process) (node.Version, error) { return get(owner, node.LevelQuorum) }},
		{"near read", func(_ *cluster, _, other *process) (node.Version, error) { return get(other, node.LevelQuorum) }},
		{"get from all", func(_ *cluster, _, other *process) (node.Version, error) { return get(other, node.LevelAll) }},
		{"batch", func(c *cluster, owner, _ *process) (node.Version, error) {
			o := c.batch(owner, gets([]string{quietKey, hotKey}))[1]
			return o.Result.Version, o.Err
		}},
		{"failed condition", func(c *cluster, owner, _ *process) (node.Version, error) {
			return exposedBy(owner.Do(c.t.Context(), put(hotKey, "other", node.IfAbsent)))
		}},
		{"transaction", func(c *cluster, owner, _ *process) (node.Version, error) {
			return exposedBy(node.Result{}, c.txn(owner, put(hotKey, "other", node.IfAbsent)))
		}},
		{"watch", func(c *cluster, owner, _ *process) (v node.Version, err error) {
			ctx, cancel := context.WithCancel(c.t.Context())
			defer cancel()
			err = owner.Watch(ctx, []byte(hotKey), node.Version{}, func(r node.Result) error {
				v = r.Version
				cancel()
				return nil
			})
			if errors.Is(err, context.Canceled) {
				err = nil
			}
			return v, err
		}},
	}
	for _, disks := range []struct {
		name string
		slow []bool // by server, the owner first; always a majority
	}{
		{"single replica", []bool{true}},
		{"all slow", []bool{true, true, true}},
		{"owner fast", []bool{false, true, true}},
		{"one other fast", []bool{true, false, true}},
	} {
		for _, reader := range readers {
			t.Run(disks.name+"/"+reader.name, func(t *testing.T) {
				inSyncingCluster(t, len(disks.slow), func(c *cluster, procs []*process, stores []*syncingStore) {
					for i, slow := range disks.slow {
						if slow {
							stores[i].syncTime.Store(int64(slowSync))
						}
					}
					began := time.Now()
					written := c.overwriteHotKey(procs[0])
					defer func() { <-written }()
					want, _ := procs[0].disk().Version([]byte(hotKey))
					got, err := reader.read(c, procs[0], procs[len(procs)-1])
					if err != nil || got != want {
						c.t.Fatalf("got version %v, %v; want %v", got, err, want)
					}
					if took := time.Since(began); took < slowSync {
						c.t.Errorf("the record was exposed after %v, but a majority needs %v to sync it", took, slowSync)
					}
				})
			})
		}
	}
}

// A read of a key with no write in flight does not wait for the sync of another key, even in the same batch.
func TestReadsDoNotWaitForOtherKeys(t *testing.T) {
	for _, n := range []int{1, 3} {
		t.Run(fmt.Sprint(n, " replicas"), func(t *testing.T) {
			inSyncingCluster(t, n, func(c *cluster, procs []*process, stores []*syncingStore) {
				for _, s := range stores {
					s.syncTime.Store(int64(slowSync))
				}
				written := c.overwriteHotKey(procs[0])
				defer func() { <-written }()
				for _, p := range procs {
					began := time.Now()
					c.wantValue(p, quietKey, "old")
					if took := time.Since(began); took > delay {
						c.t.Errorf("a read through %s took %v, want at most one round trip of %v", p.addr, took, delay)
					}
				}
				if o := c.batch(procs[0], gets([]string{hotKey, quietKey}))[1]; o.Err != nil || o.after > delay {
					c.t.Errorf("the read in a batch took %v, %v; want at most one round trip of %v", o.after, o.Err, delay)
				}
			})
		})
	}
}

// A read that waits for a sync fails if the sync does.
func TestReadOfAFailedSync(t *testing.T) {
	inSyncingCluster(t, 1, func(c *cluster, procs []*process, stores []*syncingStore) {
		stores[0].syncTime.Store(int64(slowSync))
		stores[0].syncFails.Store(true)
		written := c.overwriteHotKey(procs[0])
		defer func() { <-written }()
		_, err := procs[0].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(hotKey)})
		wantIs(c.t, "a read of a record whose sync fails", err, node.ErrStore)
	})
}
