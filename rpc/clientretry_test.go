package rpc_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/retry/retrytest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// respondWith makes the only server of a new ring respond to operations as respond says.
func respondWith(t *testing.T, respond func(node.Op) error) *fakeRing {
	r := newFakeRing(t, 1)
	r.set(func() {
		r.members[0].disturb = func(op fakeOp) misbehavior {
			if err := respond(op.Op); err != nil {
				return misbehavior{err: wire.ErrorToItem(err)}
			}
			return misbehavior{}
		}
	})
	return r
}

func TestClientFailureSequences(t *testing.T) {
	retrytest.Sender{StaysUnknown: true, Put: func(t *testing.T, respond func(node.Op) error) error {
		_, err := respondWith(t, respond).client(nil).Put(t.Context(), fakeKey(1), nil, node.LevelQuorum)
		return err
	}}.Run(t, bubble)
}

// The client derives deadlines from the ring's time, whatever its own clock says, and follows when that time changes.
func TestClientStampsWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var r *fakeRing
		var last node.Op
		r = respondWith(t, func(op node.Op) error {
			if last = op; op.Deadline != 0 && op.Deadline < time.Now().Add(r.timeAhead).UnixMilli() {
				return node.ErrOverdue
			}
			return nil
		})
		c := r.client(nil)
		for _, step := range []struct {
			what        string
			ahead, idle time.Duration
		}{
			{"a server that does not report the time", 0, 0},
			{"an upgraded server", -time.Hour, time.Minute},
			{"a ring whose time has jumped ahead", time.Hour, 0},
			{"an old reading", time.Minute, 2 * time.Minute},
			{"a very old reading", -time.Minute, time.Hour},
		} {
			r.set(func() { r.timeAhead = step.ahead })
			time.Sleep(step.idle)
			deadline := time.Now().Add(step.ahead + 5*time.Second).UnixMilli()
			if step.ahead == 0 {
				deadline = 0
			}
			if _, err := c.Put(t.Context(), fakeKey(1), nil, node.LevelQuorum); err != nil {
				t.Fatalf("%s: %v", step.what, err)
			}
			r.set(func() {
				if off := deadline - last.Deadline; off < -1 || off > 10 || (last.Issued == 0) != (deadline == 0) {
					t.Errorf("%s: got the deadline %d and the time of issue %d, want the deadline %d", step.what, last.Deadline, last.Issued, deadline)
				}
			})
		}
	})
}

// A retry that the caller has prepared keeps aging while the client waits for its first handshake.
func TestClientAgesTheRetryOfItsCaller(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var last node.Op
		r := respondWith(t, func(op node.Op) error {
			last = op
			return nil
		})
		r.set(func() { r.timeAhead = time.Hour })
		c, slow := r.client(nil), r.all()[0]
		slow.hung.Store(true)
		time.AfterFunc(time.Second/2, func() { slow.hung.Store(false) })
		op := node.Op{Kind: node.OpPut, Key: fakeKey(1), Request: node.RequestID{1}}
		op.Again(time.Minute)
		first := time.Now().Add(time.Hour - time.Minute).UnixMilli()
		if _, err := c.Do(t.Context(), op); err != nil {
			t.Fatal(err)
		}
		r.set(func() {
			if late := last.Issued - first; last.Issued == 0 || late > 10 {
				t.Errorf("the time of issue is %d ms after the first attempt", late)
			}
		})
	})
}
