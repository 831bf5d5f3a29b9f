package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// outcome is how and when an operation of a batch was answered.
type outcome struct {
	node.Answer
	after time.Duration
}

// batch executes a batch of operations on a server and waits for all answers.
func (c *cluster) batch(p *process, ops []node.Op) []outcome {
	c.t.Helper()
	began := time.Now()
	answers := make(chan outcome, len(ops))
	p.ServeAll(context.Background(), ops, func(list []node.Answer) {
		for _, a := range list {
			answers <- outcome{a, time.Since(began)}
		}
	})
	outcomes := make([]outcome, len(ops))
	answered := make([]bool, len(ops))
	for range ops {
		o := <-answers
		if answered[o.Index] {
			c.t.Fatalf("operation %d was answered twice", o.Index)
		}
		outcomes[o.Index], answered[o.Index] = o, true
	}
	return outcomes
}

// ownKeys returns n keys that a server owns.
func (c *cluster) ownKeys(p *process, n int) []string {
	var keys []string
	for i := 0; len(keys) < n; i++ {
		if key := fmt.Sprint("key", i); ownerOf(c, []byte(key)) == p {
			keys = append(keys, key)
		}
	}
	return keys
}

// holders returns the addresses of the servers that store a key, and the addresses of the owner's replica set.
func (c *cluster) holders(owner *process, key string) (have, want []string) {
	for _, p := range c.all() {
		if v, _ := p.disk().Version([]byte(key)); !v.IsZero() {
			have = append(have, p.addr)
		}
	}
	for _, n := range owner.Status().Nodes {
		if n.View.Arc().Contains(ring.Hash([]byte(key))) {
			for _, r := range n.Group {
				want = append(want, r.Addr)
			}
		}
	}
	slices.Sort(want)
	return have, want
}

func puts(keys []string) []node.Op {
	var ops []node.Op
	for i, key := range keys {
		ops = append(ops, node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("value of " + key), Request: node.RequestID{1, byte(i >> 8), byte(i)}})
	}
	return ops
}

func gets(keys []string) []node.Op {
	var ops []node.Op
	for _, key := range keys {
		ops = append(ops, node.Op{Kind: node.OpGet, Key: []byte(key)})
	}
	return ops
}

// A batch costs about as many RPCs as a single operation, even if its keys are in different key ranges of the server.
func TestBatchIsCheap(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(5, 16)
		c.converge(30 * time.Second)
		keys := c.ownKeys(procs[0], 200)
		for _, ops := range [][]node.Op{puts(keys), gets(keys)} {
			before := c.callsMade()
			for i, o := range c.batch(procs[0], ops) {
				if o.Err != nil || o.Result.Acks < 2 || !o.Result.Arc.Contains(o.Result.Owner.ID) {
					c.t.Fatalf("%v %q: result %+v, error %v", ops[i].Kind, ops[i].Key, o.Result, o.Err)
				}
				if want := "value of " + keys[i]; ops[i].Kind == node.OpGet && string(o.Result.Value) != want {
					c.t.Fatalf("get %q: got %q, want %q", keys[i], o.Result.Value, want)
				}
			}
			// The two other replicas are chosen from four servers, which gives at most six batches of two RPCs each. The
			// limit also allows one further RPC for each of the 16 virtual nodes.
			if calls := c.callsMade() - before; calls > 20+16 {
				c.t.Errorf("200 times %v took %d calls", ops[0].Kind, calls)
			}
			time.Sleep(2 * delay) // the writes have waited for only W of the N replicas
			for _, key := range keys {
				if have, want := c.holders(procs[0], key); !slices.Equal(have, want) {
					c.t.Fatalf("%q is on %v, want %v", key, have, want)
				}
			}
		}
		for _, key := range keys {
			c.wantValue(procs[1], key, "value of "+key)
		}
	})
}

// For a minute after its election, an owner asks the replicas whether a write's request already has a version. It asks
// about all writes of a batch in one message.
func TestBatchAtANewOwnerIsCheap(t *testing.T) {
	inCluster(t, 6, node.DefaultConfig(), func(c *cluster) {
		owner := c.join(c.bootstrap(3, 1)[0], 1)
		c.converge(30 * time.Second)
		keys := c.ownKeys(owner, 200)
		before := c.callsMade()
		for _, o := range c.batch(owner, puts(keys)) {
			if o.Err != nil {
				c.t.Fatal(o.Err)
			}
		}
		if calls := c.callsMade() - before; calls < 3 || calls > 10 { // one recall, two writes, and the ring's background RPCs
			c.t.Errorf("200 puts took %d calls", calls)
		}
	})
}

// Each operation of a batch has its own outcome.
func TestBatchOpsAreIndependent(t *testing.T) {
	inCluster(t, 2, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 2)
		c.converge(30 * time.Second)
		own, foreign := c.ownKeys(procs[0], 3), c.ownKeys(procs[1], 1)
		put := puts(own)
		ops := []node.Op{
			put[0],
			{Kind: node.OpPut},
			put[1], puts(foreign)[0], gets([]string{own[2]})[0], put[0],
			{Kind: node.OpDelete, Key: []byte(own[1])},
		}
		got := c.batch(procs[0], ops)
		for i, want := range []error{nil, node.ErrInvalid, nil, node.ErrNotOwner, nil, nil, nil} {
			if !errors.Is(got[i].Err, want) {
				c.t.Errorf("operation %d: got %v, want %v", i, got[i].Err, want)
			}
		}
		if got[4].Result.Found {
			c.t.Error("a key that nobody wrote was found")
		}
		if a, b := got[0].Result.Version, got[5].Result.Version; a != b {
			c.t.Errorf("the same request twice got versions %v and %v", a, b)
		}
		if put, del := got[2].Result.Version, got[6].Result.Version; !del.Newer(put) {
			c.t.Errorf("delete at %v is not after the put at %v", del, put)
		}
		r, err := procs[2].Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(own[1])})
		if err != nil || r.Found {
			c.t.Errorf("after put and delete: found %v, error %v", r.Found, err)
		}
	})
}

// A replica that does not respond delays only the operations that need it.
func TestBatchWithASilentReplica(t *testing.T) {
	inCluster(t, 3, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 1)
		c.converge(30 * time.Second)
		keys := c.ownKeys(procs[0], 20)
		for _, o := range c.batch(procs[0], puts(keys)) {
			if o.Err != nil {
				c.t.Fatal(o.Err)
			}
		}
		for _, silent := range procs[1:] {
			c.setFault(silent.addr, errSilent)
			// The keys differ, because a get that starts after a put of its key also waits for that put.
			ops := append(gets(keys[:10]), puts(keys[10:])...)
			ops[0].Level, ops[10].Level = node.LevelAll, node.LevelAll
			for i, o := range c.batch(procs[0], ops) {
				op, limit := ops[i], 3*delay
				if op.Kind == node.OpGet {
					limit += c.cfg.HedgeDelay
				}
				switch {
				case op.Level == node.LevelAll && o.Err == nil:
					c.t.Errorf("%v %q: all replicas answered", op.Kind, op.Key)
				case op.Level != node.LevelAll && (o.Err != nil || o.after > limit):
					c.t.Errorf("%v %q: after %v, error %v; want within %v", op.Kind, op.Key, o.after, o.Err, limit)
				}
			}
			c.setFault(silent.addr, nil)
			time.Sleep(c.cfg.SuspectTime + c.cfg.ReplicaTimeout)
			c.converge(30 * time.Second)
		}
	})
}

// If the replicas disagree about one key, that key is repaired separately from the rest of the batch.
func TestBatchWithAStaleReplica(t *testing.T) {
	inCluster(t, 4, node.DefaultConfig(), func(c *cluster) {
		c.peers = func(w *wire) node.Peers { return elder{w} }
		procs := c.bootstrap(3, 1)
		c.converge(30 * time.Second)
		keys := c.ownKeys(procs[0], 10)
		c.batch(procs[0], puts(keys))
		ahead := node.Version{Time: uint64(time.Now().Add(c.cfg.MaxClockAhead/2).UnixMilli()) << 16, Origin: 77}
		for _, p := range procs[1:] {
			if _, err := p.disk().Apply([]node.Record{{Key: []byte(keys[3]), Value: []byte("elsewhere"), Version: ahead}}); err != nil {
				c.t.Fatal(err)
			}
		}
		for i, o := range c.batch(procs[0], gets(keys)) {
			want := "value of " + keys[i]
			if i == 3 {
				want = "elsewhere"
			}
			if o.Err != nil || string(o.Result.Value) != want {
				c.t.Errorf("get %q: got %q, error %v; want %q", keys[i], o.Result.Value, o.Err, want)
			}
		}
		if v, _ := procs[0].disk().Version([]byte(keys[3])); v != ahead {
			c.t.Errorf("the owner has version %v of what it read, want %v", v, ahead)
		}
	})
}

// If the replicas reject a version for being too far ahead, only the write with that version fails.
func TestBatchWithAVersionAhead(t *testing.T) {
	inCluster(t, 5, node.DefaultConfig(), func(c *cluster) {
		owner := c.bootstrap(1, 1)[0]
		c.cfg.MaxClockAhead /= 5
		c.join(owner, 1)
		c.join(owner, 1)
		c.converge(30 * time.Second)
		keys := c.ownKeys(owner, 9)
		ahead := node.Version{Time: uint64(time.Now().Add(2*c.cfg.MaxClockAhead).UnixMilli()) << 16, Origin: 77}
		if _, err := owner.disk().Apply([]node.Record{{Key: []byte(keys[4]), Value: []byte("ahead"), Version: ahead}}); err != nil {
			c.t.Fatal(err)
		}
		// That write comes last, because all later versions from this clock are just as far ahead.
		ops := puts(keys)
		ops[4], ops[8] = ops[8], ops[4]
		for i, o := range c.batch(owner, ops) {
			if refused := string(ops[i].Key) == keys[4]; (o.Err != nil) != refused || refused && !errors.Is(o.Err, node.ErrClockSkew) {
				c.t.Errorf("put %q: version %v, error %v", ops[i].Key, o.Result.Version, o.Err)
			}
		}
	})
}

// unsure is a network in which owners answer writes with an error that says both that the outcome is unknown and that a
// replica is not ready.
type unsure struct {
	node.Peers
	asked *atomic.Int32
}

func (u unsure) Do(context.Context, ring.Ref, node.Op) (node.Result, error) {
	u.asked.Add(1)
	return node.Result{}, fmt.Errorf("%w: replica: %w", node.ErrUnknown, node.ErrNotReady)
}

// If the owner reports an unknown outcome, the write is neither tried at another server nor reported as not applied.
func TestUnknownStaysUnknown(t *testing.T) {
	inCluster(t, 8, node.DefaultConfig(), func(c *cluster) {
		var asked atomic.Int32
		c.peers = func(w *wire) node.Peers { return unsure{w, &asked} }
		procs := c.bootstrap(5, 1)
		c.converge(10 * time.Second)
		for i := range 20 {
			op := node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "key", i), Value: []byte("value")}
			before := asked.Load()
			_, err := procs[0].Do(c.t.Context(), op)
			if n := asked.Load() - before; n == 0 && err == nil {
				continue // this server owns the key
			} else if n != 1 || !errors.Is(err, node.ErrUnknown) {
				c.t.Errorf("%s: %d owners were asked, and the outcome is: %v", op.Key, n, err)
			}
		}
		if asked.Load() == 0 {
			c.t.Error("no key belongs to somebody else")
		}
	})
}
