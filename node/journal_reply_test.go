package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// slowWrite is how long the record of the key {t}2 takes to reach the other replicas in the tests of this file.
const slowWrite = 400 * time.Millisecond

// largeKeys are the keys that largeProgram("{t}") writes.
var largeKeys = []string{"{t}0", "{t}1", "{t}2"}

func hasKey(records []node.Record, key string) bool {
	return slices.ContainsFunc(records, func(r node.Record) bool { return string(r.Key) == key })
}

// slowLastKey is a filter that delays the record of the key {t}2.
func slowLastKey(_ string, records []node.Record) []node.Record {
	if hasKey(records, "{t}2") {
		time.Sleep(slowWrite)
	}
	return records
}

// putAll gives each key the same value, and waits until all replicas have it.
func (r *loopRing) putAll(via *process, keys []string, value string, ttl time.Duration) {
	r.t.Helper()
	for _, key := range keys {
		op := putOp(key, value)
		op.TTL = ttl
		r.do(via, op)
	}
	time.Sleep(10 * delay)
}

// waited executes an operation at its owner, and reports whether the response has waited for the key {t}2.
func (r *loopRing) waited(owner *process, op node.Op) bool {
	r.t.Helper()
	began := time.Now()
	if _, err := owner.Serve(r.t.Context(), op); err != nil {
		r.t.Errorf("%v: %v", op.Kind, err)
	}
	return time.Since(began) >= slowWrite
}

// largeTxn returns a transaction with the given parts. It adds changes of other keys, which make its journal staged.
// One of those enlarges its key by more than any test's own part does.
func (r *loopRing) largeTxn(owner *process, parts ...node.Op) node.Op {
	r.t.Helper()
	long := strings.Repeat("x", loopValueBytes*3/4)
	others := []string{"{t}other-0", "{t}other-1", "{t}other-2"}
	r.putAll(owner, others, long, 0)
	r.putAll(owner, []string{"{t}grows"}, "x", 0)
	for _, key := range others {
		parts = append(parts, node.Op{Kind: node.OpTouch, Key: []byte(key), TTL: time.Hour})
	}
	txn, err := node.Txn(append(parts, putOp("{t}grows", long)))
	if err != nil {
		r.t.Fatal(err)
	}
	return txn
}

// wantStored waits until every store has a value, without sending any operation.
func (r *loopRing) wantStored(key, value string) {
	r.t.Helper()
	r.eventually(time.Minute, func() error {
		for _, p := range r.all() {
			if got, _, err := p.disk().Get([]byte(key)); err != nil || string(got.Value) != value {
				return fmt.Errorf("%s has %.20q, %v; want %.20q", p.addr, got.Value, err, value)
			}
		}
		return nil
	})
}

// A large transaction that changes existing keys is answered before they are all written, and so is its retry. Every
// server shows the new values at once.
func TestLargeTransactionRepliesBeforeItsKeys(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("{t}0")
		r.putAll(owner, largeKeys, "old", 0)
		r.hearAll()
		r.filter.Store(new(slowLastKey))
		op := r.begin(largeProgram("{t}") + "; pop {t}0")
		retry := op
		retry.Again(delay)
		began := time.Now()
		var attempts sync.WaitGroup
		attempts.Go(func() { r.want(owner, op, "old") })
		time.Sleep(delay)
		attempts.Go(func() { r.want(owner, retry, "old") })
		attempts.Wait()
		if took := time.Since(began); took >= slowWrite {
			t.Errorf("the attempts took %v, so one has waited for the last key", took)
		}
		var reads sync.WaitGroup
		for _, p := range r.all() {
			reads.Go(func() {
				a := p.DoBatch(r.t.Context(), getAll([][]byte{[]byte("{t}2")}))[0]
				if words := strings.Fields(string(a.Result.Value)); a.Err != nil || len(words) != 2 {
					t.Errorf("%s: got %d words, %v; want 2", p.addr, len(words), a.Err)
				}
			})
		}
		reads.Wait()
		if got, want := r.words(owner, largeKeys...), []int{1, 2, 2}; !slices.Equal(got, want) {
			t.Errorf("the keys have %v words, want %v", got, want)
		}
		r.wantNoJournal()
	})
}

// A scan skips the keys that the stores list as absent or expired, so the reply must wait for those.
func TestLargeTransactionWaitsForKeysThatScansCouldMiss(t *testing.T) {
	touch := func(ttl time.Duration) node.Op { return node.Op{Kind: node.OpTouch, TTL: ttl} }
	for _, c := range []struct {
		name   string
		exists bool
		ttl    time.Duration
		change node.Op
		waits  bool
	}{
		{"create", false, 0, putOp("", "x"), true},
		{"extend the TTL", true, time.Hour, touch(2 * time.Hour), true},
		{"remove the TTL", true, time.Hour, putOp("", "x"), true},
		{"shorten the TTL", true, time.Hour, touch(time.Minute), false},
		{"add a TTL", true, 0, touch(time.Hour), false},
		{"overwrite", true, 0, putOp("", "x"), false},
		{"delete", true, time.Hour, node.Op{Kind: node.OpDelete}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			inLoopRing(t, func(r *loopRing) {
				owner, _ := r.roles("{t}0")
				if c.exists {
					r.putAll(owner, []string{"{t}2"}, "old", c.ttl)
				}
				c.change.Key = []byte("{t}2")
				txn := r.largeTxn(owner, c.change)
				r.filter.Store(new(slowLastKey))
				if got := r.waited(owner, txn); got != c.waits {
					t.Errorf("the reply has waited for the key: got %v, want %v", got, c.waits)
				}
				r.wantNoJournal()
			})
		})
	}
}

// A replica without the journal still votes for the old values in near reads, so the reply must wait for all keys.
func TestLargeTransactionWaitsIfAReplicaLacksItsJournal(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, lagging := r.roles("{t}0")
		r.putAll(owner, largeKeys, "old", 0)
		r.filter.Store(new(func(to string, records []node.Record) []node.Record {
			if to == lagging.addr {
				return nil
			}
			return slowLastKey(to, records)
		}))
		if !r.waited(owner, r.begin(largeProgram("{t}"))) {
			t.Error("the reply has not waited for the last key")
		}
	})
}

// The next owner completes a transaction that was acknowledged before its last key reached another replica.
func TestOwnerDiesAfterAnEarlyReply(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("{t}0")
		r.putAll(owner, largeKeys, "old", 0)
		r.filter.Store(new(func(to string, records []node.Record) []node.Record {
			if hasKey(records, "{t}2") {
				return nil
			}
			return records
		}))
		op := r.begin(largeProgram("{t}"))
		r.want(owner, op, "")
		next := r.replaceOwner(owner, "{t}2")
		op.Again(time.Second)
		r.want(next, op, "")
		if got, want := r.words(next, largeKeys...), []int{2, 2, 2}; !slices.Equal(got, want) {
			t.Errorf("the keys have %v words, want %v", got, want)
		}
		r.wantNoJournal()
	})
}

// A full store must reject a large transaction before the reply, even if it would accept some of the keys. Afterward,
// the journal could no longer be aborted, and would block its hash tag.
func TestFullStoreAbortsALargeTransaction(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("{t}0")
		r.putAll(owner, largeKeys, "old", 0)
		txn := r.largeTxn(owner, node.Op{Kind: node.OpDelete, Key: []byte("{t}0")})
		r.reject.Store(new(func(_ string, record *node.Record) error {
			if string(record.Key) == "{t}grows" {
				return node.ErrStoreFull
			}
			return nil
		}))
		_, err := owner.Serve(r.t.Context(), txn)
		if !errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrUnknown) {
			t.Errorf("got %v, want a definite ErrStoreFull", err)
		}
		r.wantValue(owner, "{t}0", "old")
		r.wantNoJournal()
	})
}

// If a key cannot be written after the reply, the owner tries again by itself.
func TestOwnerFinishesAnAcknowledgedTransaction(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("{t}0")
		r.putAll(owner, largeKeys, "old", 0)
		txn := r.largeTxn(owner, putOp("{t}2", "new"))
		r.reject.Store(new(func(_ string, record *node.Record) error {
			if string(record.Key) == "{t}2" {
				return node.ErrStore
			}
			return nil
		}))
		r.do(owner, txn)
		time.Sleep(2 * time.Second)
		r.reject.Store(nil)
		r.wantStored("{t}2", "new")
		r.wantNoJournal()
	})
}

// The caller may reuse the memory of its operation after the reply, although some keys have not been sent yet.
func TestOperationIsNotUsedAfterAnEarlyReply(t *testing.T) {
	inLoopRing(t, func(r *loopRing) {
		owner, _ := r.roles("{t}0")
		r.putAll(owner, largeKeys, "old", 0)
		txn := r.largeTxn(owner, putOp("{t}2", "new"))
		r.filter.Store(new(slowLastKey))
		r.do(owner, txn)
		clear(txn.Value)
		r.wantStored("{t}2", "new")
	})
}

// With a read quorum of one, a read does not look for the journal, so the reply must wait for all keys.
func TestLargeTransactionWaitsIfReadsAskOneReplica(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.ReadQuorum, cfg.WriteQuorum = 1, 3
	inLoopRingWith(t, cfg, nil, func(r *loopRing) {
		owner, _ := r.roles("{t}0")
		r.putAll(owner, largeKeys, "old", 0)
		r.filter.Store(new(slowLastKey))
		if !r.waited(owner, r.begin(largeProgram("{t}"))) {
			t.Error("the reply has not waited for the last key")
		}
	})
}

// boundedCache is a node.Cache in which every key belongs to a bounded database.
type boundedCache struct{ prefixCache }

func (boundedCache) Bounded([]byte) bool { return true }

// A bounded database reserves space for a write only until its reply, so the keys that grow must be stored by then.
func TestLargeTransactionWaitsForGrowthInABoundedDatabase(t *testing.T) {
	for value, want := range map[string]bool{"longer": true, "new": false} {
		inLoopRingWith(t, node.DefaultConfig(), boundedCache{}, func(r *loopRing) {
			owner, _ := r.roles("{t}0")
			r.putAll(owner, largeKeys, "old", 0)
			txn := r.largeTxn(owner, putOp("{t}2", value))
			r.filter.Store(new(slowLastKey))
			if got := r.waited(owner, txn); got != want {
				t.Errorf("%q: the reply has waited for the key: got %v, want %v", value, got, want)
			}
		})
	}
}
