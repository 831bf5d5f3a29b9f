package node_test

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// prefixCache is a node.Cache for the keys that begin with "c". It admits every write and evicts nothing.
type prefixCache struct{}

var _ contract.Cache = prefixCache{}

func (prefixCache) MemoryLimit() int64           { return 0 }
func (prefixCache) ReplicasFull(int64)           {}
func (prefixCache) MayOverdraw([]byte) bool      { return true }
func (prefixCache) Bounded([]byte) bool          { return false }
func (prefixCache) Touch([]byte)                 {}
func (prefixCache) CheckGrowth(*node.Op) error   { return nil }
func (prefixCache) Evicts(_, _ []byte) bool      { return false }
func (prefixCache) Caches(key, _ []byte) bool    { return bytes.HasPrefix(key, []byte("c")) }
func (c prefixCache) Disposable(key []byte) bool { return c.Caches(key, nil) || node.IsJournal(key) }

func (prefixCache) Admit(context.Context, *node.Op) (func(), error) { return func() {}, nil }

func (prefixCache) AdmitAll(ctx context.Context, ops []node.Op, answer func([]node.Answer), serve node.ServeFunc) {
	serve(ctx, ops, answer)
}

// inCacheRing runs f with three servers that have a prefixCache and run programs.
func inCacheRing(t *testing.T, peers func(*wire) node.Peers, f func(r *programRing, via *process)) {
	inCluster(t, 62, node.DefaultConfig(), func(c *cluster) {
		c.cache, c.peers = prefixCache{}, peers
		procs := []*process{c.start(1), c.start(1), c.start(1)}
		for _, p := range procs {
			p.SetPlacement(ring.BySlot)
			p.SetRunner(runLists, nil)
		}
		c.assemble(procs)
		c.converge(time.Minute)
		time.Sleep(time.Minute)
		f(&programRing{cluster: c, sender: node.NewSender(1)}, procs[0])
	})
}

// purgeEarly purges every tombstone that can be purged early.
func (c *cluster) purgeEarly() {
	for range 8 {
		time.Sleep(100 * time.Millisecond)
		for _, p := range c.all() {
			p.PurgeEvicted(c.t.Context())
		}
	}
}

// wantRecords checks how many servers store a record of a key, which may be a tombstone.
func (c *cluster) wantRecords(key []byte, want int) {
	c.t.Helper()
	got := 0
	for _, p := range c.all() {
		entries, _ := p.store.List(ring.FullArc(), node.Cursor{}, 1000)
		if slices.ContainsFunc(entries, func(e node.Entry) bool { return bytes.Equal(e.Key, key) }) {
			got++
		}
	}
	if got != want {
		c.t.Errorf("%d servers have a record of %q, want %d", got, key, want)
	}
}

// echoing is a network that keeps a copy of each RPC that stores the value "old", and can deliver those copies later.
type echoing struct {
	*wire
	echoes *echoes
}

type echoes struct {
	mu  sync.Mutex
	all []func()
}

func (e echoing) keep(to node.Member, by node.Ballot, records []node.Record) {
	if len(records) != 1 || string(records[0].Value) != "old" {
		return
	}
	records = slices.Clone(records)
	e.echoes.mu.Lock()
	defer e.echoes.mu.Unlock()
	e.echoes.all = append(e.echoes.all, func() { _, _ = e.wire.Apply(context.Background(), to, by, records, nil) })
}

func (e echoing) Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) ([]node.Version, error) {
	e.keep(to, by, records)
	return e.wire.Apply(ctx, to, by, records, replaces)
}

func (e echoing) Exchange(ctx context.Context, to node.Member, parts []node.Part) []node.PartAnswer {
	for _, part := range parts {
		e.keep(to, part.By, part.Records)
	}
	return e.wire.Exchange(ctx, to, parts)
}

// An RPC with an older value does not bring a key back after its tombstone has been purged early. That also holds for
// the RPCs of a retry, which the owner sends under the ballot of the purge.
func TestDelayedRPCAfterEarlyPurge(t *testing.T) {
	for _, retried := range []bool{false, true} {
		delayed := new(echoes)
		inCacheRing(t, func(w *wire) node.Peers { return echoing{w, delayed} }, func(r *programRing, via *process) {
			op := put("c{t}", "old", node.Always)
			op.Request = node.RequestID{1}
			if retried { // the election for this older tombstone also covers the key's
				r.do(via, node.Op{Kind: node.OpDelete, Key: []byte("c{t}older")})
			}
			r.do(via, op)
			r.do(via, node.Op{Kind: node.OpDelete, Key: op.Key})
			if retried {
				time.Sleep(time.Second)
				owner, _ := r.roles("c{t}")
				owner.PurgeEvicted(r.t.Context())
				op.Again(time.Second)
				r.do(via, op)
			}
			r.purgeEarly()
			r.wantRecords(op.Key, 0)
			delayed.mu.Lock()
			deliveries := delayed.all
			delayed.mu.Unlock()
			if len(deliveries) == 0 {
				r.t.Fatal("no RPC was delayed")
			}
			for _, deliver := range deliveries {
				deliver()
			}
			r.wantRecords(op.Key, 0)
		})
	}
}

// A retry is rejected only if it has left no evidence, and a purged tombstone may have held that evidence.
func TestRetriesAfterEarlyPurge(t *testing.T) {
	requests := map[string]func(r *programRing, key string) node.Op{
		"put": func(_ *programRing, key string) node.Op {
			return node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("1"), Request: node.RequestID{key[0], key[1]}}
		},
		"increment": func(_ *programRing, key string) node.Op {
			return node.Op{Kind: node.OpIncrement, Key: []byte(key), Add: 1, Request: node.RequestID{key[0], key[1]}}
		},
		"program": func(r *programRing, key string) node.Op { return r.begin("push " + key + " 1") },
	}
	for name, request := range requests {
		t.Run(name, func(t *testing.T) {
			inCacheRing(t, nil, func(r *programRing, via *process) {
				began := time.Now()
				retry := func(op node.Op) error {
					op.Again(time.Since(began))
					_, err := via.Do(r.t.Context(), op)
					return err
				}
				deleted, kept, lost, durable := request(r, "cd"), request(r, "ck"), request(r, "cl"), request(r, "dl")
				r.do(via, deleted)
				r.do(via, kept)
				r.do(via, node.Op{Kind: node.OpDelete, Key: deleted.Key})
				r.purgeEarly()
				wantIs(r.t, "a retry whose key has been purged", retry(deleted), node.ErrForgotten)
				r.wantRecords(deleted.Key, 0)

				succeed := []node.Op{kept, durable}
				if name == "put" { // the request tables prove that the first attempt was lost
					succeed = append(succeed, lost)
				}
				for _, op := range succeed {
					if err := retry(op); err != nil {
						r.t.Errorf("a retry for %s: %v", op.Key, err)
					}
					r.wantValue(via, string(op.Key), "1")
				}

				// A purge of tombstones that are older than the request does not matter.
				r.do(via, node.Op{Kind: node.OpDelete, Key: kept.Key})
				time.Sleep(15 * time.Second)
				began = time.Now()
				overtaken := request(r, "co")
				r.purgeEarly()
				if err := retry(overtaken); err != nil {
					r.t.Errorf("a retry that is newer than all purged tombstones: %v", err)
				}
				r.do(via, node.Op{Kind: node.OpDelete, Key: overtaken.Key})
				r.purgeEarly()
				_, _ = via.Do(r.t.Context(), overtaken) // the first attempt arrives last
				r.wantRecords(overtaken.Key, 0)
			})
		})
	}
}

// A server that has joined after a purge does not execute a retry again.
func TestRetryAtNewOwnerOfCache(t *testing.T) {
	inCluster(t, 63, node.DefaultConfig(), func(c *cluster) {
		c.cache = prefixCache{}
		via := c.bootstrap(3, 1)[0]
		c.converge(time.Minute)
		op, began := node.Op{Kind: node.OpIncrement, Key: []byte("c"), Add: 1, Request: node.RequestID{1}}, time.Now()
		c.do(via, op)
		c.do(via, node.Op{Kind: node.OpDelete, Key: op.Key})
		c.purgeEarly()
		c.wantRecords(op.Key, 0)
		for first := ownerOf(c, op.Key); ownerOf(c, op.Key) == first; {
			c.join(via, 4)
			c.converge(time.Minute)
		}
		op.Again(time.Since(began))
		if op.Age > time.Minute {
			t.Fatalf("the retry would be rejected for its age of %v", op.Age)
		}
		_, err := via.Do(c.t.Context(), op)
		wantIs(t, "a retry at the new owner", err, node.ErrForgotten)
		c.wantRecords(op.Key, 0)
	})
}

// The tombstone of a journal is purged early unless it holds a receipt of a database that is not a cache.
func TestJournalsOfCachesArePurgedEarly(t *testing.T) {
	inCacheRing(t, nil, func(r *programRing, via *process) {
		cached, durable := r.begin("push c{a}1 x; push c{a}2 x"), r.begin("push d{b}1 x; push d{b}2 x")
		r.wantRun(via, "push c{b}1 x; push c{b}2 x", "")
		r.want(via, cached, "")
		r.want(via, durable, "")
		r.wantRun(via, "push c{b}1 y; push c{b}2 y", "")
		r.purgeEarly()
		r.wantRecords(kv.JournalOf(cached.Key), 0)
		r.wantRecords(kv.JournalOf(durable.Key), 3)

		cached.Again(time.Second)
		_, err := via.Do(r.t.Context(), cached)
		wantIs(r.t, "a retry whose journal has been purged", err, node.ErrForgotten)
		durable.Again(time.Second)
		r.want(via, durable, "")
		r.wantValue(via, "c{a}1", "x")
		r.wantValue(via, "d{b}1", "x")
	})
}
