package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// keysOf returns n keys that a server owns.
func (c *cluster) keysOf(owner *process, n int) (keys []string) {
	refs := liveRefs(c)
	for i := 0; len(keys) < n; i++ {
		if key := fmt.Sprint("key-", i); successorIn(refs, ring.Hash([]byte(key))).Addr == owner.addr {
			keys = append(keys, key)
		}
	}
	return keys
}

// If the owner does not respond, an operation has time for more than one attempt. Later operations fail at once and are
// not applied, until the owner responds again.
func TestSilentOwner(t *testing.T) {
	for _, patience := range []time.Duration{400 * time.Millisecond, 1500 * time.Millisecond} {
		inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
			procs := c.bootstrap(5, 2)
			c.converge(30 * time.Second)
			p, owner := procs[0], procs[1]
			keys := c.keysOf(owner, 3)
			do := func(key string) (time.Duration, error) {
				ctx, cancel := context.WithTimeout(c.t.Context(), patience)
				defer cancel()
				began := time.Now()
				_, err := p.Do(ctx, put(key, "v", node.Always))
				return time.Since(began), err
			}
			if _, err := p.Lookup(c.t.Context(), ring.Hash([]byte(keys[0]))); err != nil { // measures the round-trip time to the owner
				c.t.Fatal(err)
			}
			c.setFault(p.addr+">"+owner.addr, errSilent)
			if took, err := do(keys[0]); !errors.Is(err, node.ErrUnknown) || took > patience {
				c.t.Errorf("the first: %v after %v", err, took)
			}
			for _, key := range keys {
				if took, err := do(key); !errors.Is(err, node.ErrSilent) || errors.Is(err, node.ErrUnknown) || took > patience/4 {
					c.t.Errorf("the next: %v after %v", err, took)
				}
			}
			c.put(procs[2], keys[1], "w") // the owner still responds to other servers

			c.setFault(p.addr+">"+owner.addr, nil)
			time.Sleep(2 * c.cfg.RingTimeout)
			if _, err := do(keys[0]); err != nil {
				c.t.Errorf("when the owner answers again: %v", err)
			}
		})
	}
}

// If the connection to the owner is refused, the write was never sent, so its outcome is not unknown.
func TestRefusingOwner(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(5, 2)
		c.converge(30 * time.Second)
		p, owner := procs[0], procs[1]
		c.setFault(p.addr+">"+owner.addr, fmt.Errorf("%w: %w", node.ErrUnreachable, node.ErrNotSent))
		ctx, cancel := context.WithTimeout(c.t.Context(), 400*time.Millisecond)
		defer cancel()
		if _, err := p.Do(ctx, put(c.keysOf(owner, 1)[0], "v", node.Always)); err == nil || errors.Is(err, node.ErrUnknown) {
			c.t.Errorf("got %v", err)
		}
	})
}

// If the connection to the owner is refused, the writes of a batch do not have unknown outcomes either.
func TestRefusingOwnerInABatch(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		var sent messages
		c.peers = func(w *wire) node.Peers { return batcher{w, &sent} }
		procs := c.bootstrap(5, 2)
		c.converge(30 * time.Second)
		p, owner := procs[0], procs[1]
		c.setFault(owner.addr, fmt.Errorf("%w: %w", node.ErrUnreachable, node.ErrNotSent))
		keys := c.keysOf(owner, 2)
		for _, a := range p.DoBatch(c.t.Context(), []node.Op{put(keys[0], "v", node.Always), put(keys[1], "v", node.Always)}) {
			if errors.Is(a.Err, node.ErrUnknown) {
				c.t.Errorf("got %v", a.Err)
			}
		}
	})
}

// A live owner that has missed the timeout of one attempt still receives further attempts, and applies a repeated
// request only once.
func TestSlowOwner(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		var lose bool
		c.peers = func(w *wire) node.Peers { return loser{w, &lose} }
		procs := c.bootstrap(5, 2)
		c.converge(30 * time.Second)
		p, owner := procs[0], procs[1]
		key := c.keysOf(owner, 1)[0]
		for i := range 5 {
			ctx, cancel := context.WithTimeout(c.t.Context(), 1500*time.Millisecond)
			lose = true
			r, err := p.Do(ctx, increment(key, 1))
			if cancel(); err != nil || r.Number != int64(i+1) {
				c.t.Errorf("increment %d: got %d, %v", i+1, r.Number, err)
			}
		}
	})
}

// loser is a network that drops the response to the next operation.
type loser struct {
	*wire
	lose *bool
}

func (l loser) Do(ctx context.Context, to ring.Ref, op node.Op) (node.Result, error) {
	r, err := l.wire.Do(ctx, to, op)
	if *l.lose {
		*l.lose = false
		<-ctx.Done()
		return node.Result{}, ctx.Err()
	}
	return r, err
}
