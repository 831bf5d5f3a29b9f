package node_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// recallNetwork is a network that passes each replica's response to a recall through a function.
type recallNetwork struct {
	*wire
	ring *witnessRing
}

func (n recallNetwork) Fetch(ctx context.Context, to node.Member, by node.Ballot, wants []node.Want) ([]node.Found, error) {
	found, err := n.wire.Fetch(ctx, to, by, wants)
	if len(found) > 0 && (wants[0].Age > 0 || wants[0].Issued != 0) {
		(*n.ring.onRecall.Load())(&found[0])
	}
	return found, err
}

// witnessRing is a ring in which a test decides which replicas are witnesses. By default, only the owner can be one.
type witnessRing struct {
	*cluster
	onRecall atomic.Pointer[func(response *node.Found)]
}

const witnessKey = "{t}k"

func inWitnessRing(t *testing.T, replicas int, f func(r *witnessRing)) {
	t.Helper()
	cfg := node.DefaultConfig()
	cfg.Replicas = replicas
	inCluster(t, 405, cfg, func(c *cluster) {
		r := &witnessRing{cluster: c}
		r.setRecall(func(response *node.Found) { response.Young = true })
		c.timed = true
		c.peers = func(w *wire) node.Peers { return recallNetwork{w, r} }
		for range replicas + 1 {
			c.start(1).SetPlacement(ring.BySlot)
		}
		c.assemble(c.all())
		c.converge(time.Minute)
		c.put(r.keyOwner(), witnessKey, "old")
		time.Sleep(5 * time.Second)
		f(r)
	})
}

func (r *witnessRing) setRecall(f func(response *node.Found)) { r.onRecall.Store(&f) }

func (r *witnessRing) keyOwner() *process {
	return r.at(successorIn(liveRefs(r.cluster), ring.BySlot.Of([]byte(witnessKey))).Addr)
}

// replaceOwner removes the key's owner from the ring, and returns the next owner.
func (r *witnessRing) replaceOwner() *process {
	old := r.keyOwner()
	if err := old.Leave(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
	r.kill(old)
	r.converge(time.Minute)
	time.Sleep(2 * time.Second)
	return r.keyOwner()
}

func (r *witnessRing) retry(op node.Op) error {
	op.Again(time.Since(time.UnixMilli(op.Issued)))
	_, err := r.keyOwner().Do(r.t.Context(), op)
	return err
}

// wantAppliedOnce checks that a retry is applied, and that a further retry does not overwrite a later write.
func (r *witnessRing) wantAppliedOnce(op node.Op) {
	r.t.Helper()
	for _, want := range []string{"retried", "later"} {
		if err := r.retry(op); err != nil {
			r.t.Fatal(err)
		}
		r.wantValue(r.keyOwner(), witnessKey, want)
		r.put(r.keyOwner(), witnessKey, "later")
	}
}

func forPutAndTxn(t *testing.T, f func(r *witnessRing, op node.Op)) {
	single := putOp(witnessKey, "retried")
	txn, err := node.Txn([]node.Op{single, putOp("{t}other", "v")})
	if err != nil {
		t.Fatal(err)
	}
	for name, op := range map[string]node.Op{"put": single, "transaction": txn} {
		t.Run(name, func(t *testing.T) { inWitnessRing(t, 3, func(r *witnessRing) { f(r, op) }) })
	}
}

// A server that has owned the key since before the first attempt needs no other witness, even if the key is busy.
func TestOwnerIsSoleWitness(t *testing.T) {
	forPutAndTxn(t, func(r *witnessRing, op node.Op) {
		owner := r.replaceOwner()
		op = stamped(owner, op, time.Minute)
		r.put(owner, witnessKey, "concurrent")
		r.wantAppliedOnce(op)
	})
}

// A server that became the owner after the first attempt cannot rule out that its predecessor applied the request.
func TestLaterOwnerIsNotSoleWitness(t *testing.T) {
	forPutAndTxn(t, func(r *witnessRing, op node.Op) {
		op = stamped(r.keyOwner(), op, time.Minute)
		r.put(r.keyOwner(), witnessKey, "concurrent")
		owner := r.replaceOwner()
		if err := r.retry(op); !errors.Is(err, node.ErrUnknown) || !errors.Is(err, node.ErrForgotten) {
			r.t.Errorf("got %v, want ErrUnknown and ErrForgotten", err)
		}
		r.wantValue(owner, witnessKey, "concurrent")
	})
}

// A record that predates the first attempt remains valid evidence if it is overwritten while the retry waits.
func TestKeyOverwrittenDuringRecall(t *testing.T) {
	inWitnessRing(t, 3, func(r *witnessRing) {
		op := stamped(r.keyOwner(), putOp(witnessKey, "retried"), time.Minute)
		owner := r.replaceOwner()
		var overwritten atomic.Bool
		r.setRecall(func(response *node.Found) {
			response.Young = true
			if !overwritten.Swap(true) {
				r.put(owner, witnessKey, "concurrent")
			}
		})
		r.wantAppliedOnce(op)
	})
}

// With five replicas, the two witnesses that complete the quorum may be the last to respond.
func TestRecallWaitsForWitnesses(t *testing.T) {
	inWitnessRing(t, 5, func(r *witnessRing) {
		op := stamped(r.keyOwner(), putOp(witnessKey, "retried"), time.Minute)
		r.put(r.keyOwner(), witnessKey, "concurrent")
		r.replaceOwner()
		var responses atomic.Int32
		r.setRecall(func(response *node.Found) { response.Young = responses.Add(1) <= 2 })
		r.wantAppliedOnce(op)
	})
}

// A first attempt reaches the next owner within a second, after its retry was applied and overwritten. No replica
// remembers the retry.
func TestFirstAttemptWithoutWitnesses(t *testing.T) {
	forPutAndTxn(t, func(r *witnessRing, op node.Op) {
		old := r.keyOwner()
		next := r.at(successorIn(slices.DeleteFunc(liveRefs(r.cluster), func(ref ring.Ref) bool { return ref.Addr == old.addr }), old.Nodes()[0].ID).Addr)
		r.setRecall(func(response *node.Found) { response.Young, response.Given = true, node.Version{} })
		r.setFault(old.addr+">"+next.addr, errLost)
		first := stamped(old, op, time.Minute)
		if err := r.retry(first); err != nil {
			r.t.Fatal(err)
		}
		r.put(old, witnessKey, "later")
		r.kill(old)
		r.wantValue(next, witnessKey, "later")
		if late := time.Since(time.UnixMilli(first.Issued)); late >= time.Second {
			r.t.Fatalf("after %v, the owner would treat the attempt as a retry", late)
		}
		if _, err := next.Serve(r.t.Context(), first); !errors.Is(err, node.ErrOverdue) || errors.Is(err, node.ErrUnknown) {
			r.t.Errorf("got %v, want ErrOverdue", err)
		}
		r.wantValue(next, witnessKey, "later")

		// The rejections end soon, even if the key stays busy.
		time.Sleep(r.cfg.MaxClockAhead + time.Millisecond)
		r.put(next, witnessKey, "busy")
		op.Request = node.RequestID{61}
		if _, err := next.Serve(r.t.Context(), stamped(next, op, time.Minute)); err != nil {
			r.t.Error(err)
		}
	})
}
