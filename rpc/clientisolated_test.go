package rpc_test

import (
	"errors"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// isolate makes a server behave as if only clients could reach it: it is alone in its ring, and has no quorum.
func (p *fakeProcess) isolate() {
	p.ring.set(func() {
		p.state = ring.NewState(p.self, 3)
		p.state.Ideal([]ring.Ref{p.self})
		p.disturb = func(fakeOp) misbehavior {
			return misbehavior{err: itemError(codes.Unavailable, "CLOSED,CONSISTENCY").GetError()}
		}
	})
}

// putFakeKeys writes enough keys that every server owns some.
func putFakeKeys(t *testing.T, c *rpc.Client, value string) map[string]string {
	t.Helper()
	written := make(map[string]string)
	for i := range 50 {
		if _, err := c.Put(t.Context(), fakeKey(i), []byte(value), node.LevelQuorum); err != nil {
			t.Fatal(err)
		}
		written[string(fakeKey(i))] = value
	}
	return written
}

// The client turns to the majority, although the isolated server is its only configured server and a cached owner.
func TestClientLeavesAnIsolatedServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newFakeRing(t, 3)
		c := r.client(nil)
		putFakeKeys(t, c, "before")
		r.all()[0].isolate()
		putFakeKeys(t, c, "during")
	})
}

// If the other replicas do hang, the write must not be sent to them, because its outcome would then be unknown.
func TestNoQuorumStaysDefiniteWhileReplicasHang(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newFakeRing(t, 3)
		c := r.client(nil)
		putFakeKeys(t, c, "before")
		survivor, key := r.all()[0], fakeKey(0)
		for i := 1; r.group(ring.Hash(key))[0] != survivor; i++ {
			key = fakeKey(i)
		}
		survivor.isolate()
		for _, p := range r.all()[1:] {
			p.hung.Store(true)
			r.set(func() { p.disturb = func(fakeOp) misbehavior { return misbehavior{silent: true} } })
		}
		_, err := c.Put(t.Context(), key, nil, node.LevelQuorum)
		if e := opError(t, err); e.Outcome != rpc.NotApplied || !errors.Is(e, node.ErrKeysClosed) {
			t.Errorf("got %v, want a definite failure for lack of a quorum", err)
		}
	})
}

// A prefix watch covers the whole ring, even if the first server to respond is isolated and names no other server.
func TestPrefixWatchBeginsAtAnIsolatedServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newFakeRing(t, 5)
		isolated, other := r.all()[0], r.all()[1]
		want := putFakeKeys(t, r.client(nil, other), "before")
		isolated.isolate()
		other.distant.Store(true)
		l := watchPrefix(t, r.client(nil, isolated, other), "", rpc.PrefixOptions{})
		l.awaitBegun()
		l.mu.Lock()
		if len(l.last) != len(want) {
			t.Errorf("the watch has begun after %d keys, want %d", len(l.last), len(want))
		}
		l.mu.Unlock()
		l.await(putFakeKeys(t, r.client(nil, other), "during"))
		l.cancel()
		<-l.ended
	})
}
