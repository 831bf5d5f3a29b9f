package node_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
)

// busyKey is a ring of three servers with the counter "k", which is written far more often than its history can show.
type busyKey struct {
	*cluster
	owner  *process
	others []*process
	count  int // increments that were applied
}

func withBusyKey(t *testing.T, f func(t *testing.T, b *busyKey)) {
	t.Helper()
	inCluster(t, 4, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 1)
		c.converge(30 * time.Second)
		b := &busyKey{cluster: c, owner: ownerOf(c, []byte("k"))}
		b.others = slices.DeleteFunc(procs, func(p *process) bool { return p == b.owner })
		b.traffic(b.owner)
		f(c.t, b)
	})
}

// traffic overwrites the history of the key several times.
func (b *busyKey) traffic(via *process) {
	b.t.Helper()
	for range 3 * kv.MaxOutcomes {
		b.do(via, increment("k", 1))
		b.count++
	}
}

// hang disconnects or reconnects the owner, and waits until the key has the right owner.
func (b *busyKey) hang(on bool) {
	b.t.Helper()
	var fault error
	if on {
		fault = errSilent
	}
	b.setFault(b.owner.addr, fault)
	for _, p := range b.others {
		b.setFault(b.owner.addr+">"+p.addr, fault)
	}
	b.eventually(2*time.Minute, func() error {
		r, err := b.others[0].Do(b.t.Context(), get("k", node.LevelQuorum))
		if err == nil && (r.Owner.Addr == b.owner.addr) == on {
			return fmt.Errorf("the owner is %s", r.Owner.Addr)
		}
		return err
	})
}

func request(op node.Op, id byte) node.Op {
	op.Request = node.RequestID{id}
	return op
}

// The next owner knows what became of every write that was in flight when the owner of a busy key hung, even if only
// the third replica received the last writes.
func TestRetryOnBusyKeyAfterOwnerHangs(t *testing.T) {
	for missed := range 3 { // the index of the replica that misses the last writes; 2 for none
		t.Run(fmt.Sprint(missed), func(t *testing.T) {
			withBusyKey(t, func(t *testing.T, b *busyKey) {
				if missed < len(b.others) {
					b.setFault(b.owner.addr+">"+b.others[missed].addr, errSilent)
				}
				began, via := time.Now(), b.others[0]
				swap := func(id byte) node.Op {
					op := request(put("k", fmt.Sprint(b.count), node.IfVersion), id)
					op.Version = b.do(b.owner, get("k", node.LevelQuorum)).Version
					return op
				}
				lostSwap := swap(1)
				applied := []node.Op{swap(2), request(put("k", fmt.Sprint(b.count), node.Always), 3), request(increment("k", 1), 4)}
				var want []node.Result
				for _, op := range applied {
					want = append(want, b.do(b.owner, op))
				}
				b.count++
				b.traffic(b.owner)
				b.hang(true)
				b.traffic(via)

				retry := func(op node.Op) (node.Result, error) {
					op.Again(time.Since(began))
					return via.Do(t.Context(), op)
				}
				for i, op := range applied {
					if got, err := retry(op); err != nil || got.Version != want[i].Version || got.Number != want[i].Number || got.Fresh {
						t.Errorf("applied write %d: got %+v, %v, want the result %+v again", i, got, err, want[i])
					}
				}
				for _, op := range []node.Op{lostSwap, request(put("k", "0", node.IfAbsent), 5)} {
					_, err := retry(op)
					wantIs(t, "a lost write whose condition no longer holds", err, node.ErrCondition)
				}
				b.count++
				if got, err := retry(request(increment("k", 1), 6)); err != nil || got.Number != int64(b.count) {
					t.Errorf("a lost increment: got %+v, %v, want %d", got, err, b.count)
				}
				b.wantValue(via, "k", fmt.Sprint(b.count))
			})
		})
	}
}

// An attempt that waits in the socket of a hung owner must not be applied when that owner resumes, if another owner has
// applied a later attempt.
func TestDelayedAttemptOnBusyKey(t *testing.T) {
	for _, delayedIsRetry := range []bool{false, true} {
		withBusyKey(t, func(t *testing.T, b *busyKey) {
			delayed, began := request(increment("k", 1), 1), time.Now()
			if delayedIsRetry {
				delayed.Again(time.Millisecond)
			}
			b.hang(true)
			retry := delayed
			retry.Again(time.Since(began))
			b.do(b.others[0], retry)
			b.count++
			b.traffic(b.others[0])
			time.Sleep(20 * time.Second)
			b.traffic(b.others[0])
			b.hang(false)
			_, _ = b.owner.Serve(t.Context(), delayed) // its sender no longer waits for the result
			b.wantValue(b.others[0], "k", fmt.Sprint(b.count))
		})
	}
}

// A write that only the hung owner had stored is discarded by the election. If its retry arrives when that server is
// the owner again, the write is applied once.
func TestRetryOfDiscardedWriteOnBusyKey(t *testing.T) {
	withBusyKey(t, func(t *testing.T, b *busyKey) {
		for _, p := range b.others {
			b.setFault(b.owner.addr+">"+p.addr, errSilent)
		}
		op, began := request(increment("k", 1), 1), time.Now()
		_, err := b.owner.Serve(t.Context(), op)
		wantIs(t, "a write that reaches no other replica", err, node.ErrUnknown)
		b.hang(true)
		b.traffic(b.others[0])
		b.hang(false)
		op.Again(time.Since(began))
		if got := b.do(b.others[0], op); got.Number != int64(b.count+1) {
			t.Errorf("got %+v, want %d", got, b.count+1)
		}
	})
}

// The age of a retry does not include the time that the retry has spent in a stalled server. Such a retry must not be
// applied again by an owner that has missed the first attempt, however long ago that owner was elected.
func TestDelayedRetryOnBusyKey(t *testing.T) {
	for missed := range 2 { // the index of the replica that misses the first attempt
		withBusyKey(t, func(t *testing.T, b *busyKey) {
			b.setFault(b.owner.addr+">"+b.others[missed].addr, errSilent)
			op := request(increment("k", 1), 1)
			want := b.do(b.owner, op)
			b.count++
			b.traffic(b.owner)
			op.Again(time.Second)
			b.hang(true)
			time.Sleep(20 * time.Second)
			b.traffic(b.others[0])
			if got, err := b.others[0].Do(t.Context(), op); err != nil {
				wantIs(t, "the delayed retry", err, node.ErrUnknown)
			} else if got.Number != want.Number {
				t.Errorf("the delayed retry: got %d, want the first result %d", got.Number, want.Number)
			}
			b.wantValue(b.others[0], "k", fmt.Sprint(b.count))
		})
	}
}
