package node_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// batcher is a network that carries several operations in one message. It records the size of each message.
type batcher struct {
	*wire
	sent *messages
}

type messages struct {
	mu   sync.Mutex
	ops  []int
	next int // how many responses to the next message are lost
}

func (b batcher) DoAll(ctx context.Context, to ring.Ref, ops []node.Op, answer func(i int, r node.Result, err error)) {
	b.sent.mu.Lock()
	b.sent.ops = append(b.sent.ops, len(ops))
	lost := b.sent.next
	b.sent.next = 0
	b.sent.mu.Unlock()
	for i, op := range ops {
		if r, err := b.Do(ctx, to, op); i >= lost {
			answer(i, r, err)
		}
	}
	for i := range lost {
		<-ctx.Done()
		answer(i, node.Result{}, ctx.Err())
	}
}

// DoBatch sends one message to each owner, and each operation has its own outcome. If a response is lost, the outcome
// is unknown, and a retry with the same request ID resolves it.
func TestDoBatch(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		var sent messages
		c.peers = func(w *wire) node.Peers { return batcher{w, &sent} }
		procs := c.bootstrap(3, 2)
		c.converge(30 * time.Second)
		p := procs[0]
		var ops []node.Op
		for _, owner := range procs {
			for _, key := range c.keysOf(owner, 6) {
				op := increment(key, 1)
				op.Request = node.RequestID{1, byte(len(ops))}
				ops = append(ops, op)
			}
		}
		const bad = 9 // an operation whose response is not lost
		c.put(p, string(ops[bad].Key), "no number")
		ctx, cancel := context.WithTimeout(c.t.Context(), 1500*time.Millisecond)
		defer cancel()
		sent.next = 2
		unknown := 0
		for i, a := range p.DoBatch(ctx, ops) {
			var conflict *node.ConditionError
			switch {
			case a.Index != i:
				c.t.Errorf("answer %d has index %d", i, a.Index)
			case errors.Is(a.Err, node.ErrUnknown):
				unknown++
				again := ops[i]
				again.Retry = true
				if r := c.do(p, again); r.Number != 1 {
					c.t.Errorf("%s again: %d, want 1", again.Key, r.Number)
				}
			case i == bad && errors.As(a.Err, &conflict) && conflict.Conflict == node.NotNumber:
			case a.Err != nil || i == bad || a.Result.Number != 1:
				c.t.Errorf("%s: %+v", ops[i].Key, a)
			}
		}
		if unknown != 2 || fmt.Sprint(sent.ops) != "[6 6]" {
			c.t.Errorf("%d unknown outcomes, messages of %v operations; want the two that were lost, and two of 6", unknown, sent.ops)
		}
		if got := p.DoBatch(ctx, nil); len(got) != 0 {
			c.t.Errorf("nothing to do: %v", got)
		}
	})
}

// An unresponsive owner does not block the operations of other owners, and DoBatch returns when its context ends.
func TestDoBatchEnds(t *testing.T) {
	inCluster(t, 2, node.DefaultConfig(), func(c *cluster) {
		var sent messages
		c.peers = func(w *wire) node.Peers { return batcher{w, &sent} }
		procs := c.bootstrap(5, 2)
		c.converge(30 * time.Second)
		p, silent := procs[0], procs[1]
		c.setFault(p.addr+">"+silent.addr, errSilent)
		const patience = 400 * time.Millisecond
		for round := range 3 {
			var ops []node.Op
			for n, owner := range procs {
				for i, key := range c.keysOf(owner, 3) {
					op := put(key, "v", node.Always)
					op.Request = node.RequestID{2, byte(round), byte(n), byte(i)}
					ops = append(ops, op)
				}
			}
			ctx, cancel := context.WithTimeout(c.t.Context(), patience)
			began := time.Now()
			answers := p.DoBatch(ctx, ops)
			if took := time.Since(began); took > patience {
				c.t.Errorf("round %d took %v", round, took)
			}
			cancel()
			for i, a := range answers {
				if failed, want := a.Err != nil, i/3 == 1; failed != want {
					c.t.Errorf("round %d: %s of process %d: %v", round, ops[i].Key, i/3, a.Err)
				}
			}
		}
	})
}

// A joining server may take a long time to copy its share of the keys. Until it has finished, batches through any
// server reach the old owner.
func TestDoBatchWhileOthersJoin(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.RepairRate = 20 << 10 // copying takes several seconds
	inCluster(t, 600, cfg, func(c *cluster) {
		c.peers = func(w *wire) node.Peers { return batcher{w, new(messages)} }
		procs := c.bootstrap(3, 8)
		c.seed(procs[0], 2000, 100)
		c.converge(time.Minute)
		procs = append(procs, c.join(procs[0], 8))
		ops := make([]node.Op, 16)
		for i, key := range counters(len(ops)) {
			ops[i] = get(key, node.LevelQuorum)
		}
		for range 10 {
			for _, p := range procs {
				for i, a := range p.DoBatch(c.t.Context(), ops) {
					if errors.Is(a.Err, node.ErrNotOwner) {
						c.t.Errorf("%s at %s: %v", ops[i].Key, p.addr, a.Err)
					}
				}
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
}

// Gossip may keep naming an owner long after the ring has replaced it.
func TestDoBatchPassesDeadOwner(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.Successors, cfg.Grace = 3, 0
	inCluster(t, 1, cfg, func(c *cluster) {
		c.bootstrap(16, 1)
		c.converge(time.Minute)
		c.hearAll()
		owner := c.owner("key")
		c.kill(owner)
		c.setFault(owner.addr, errLinkDown)
		c.converge(time.Minute)
		for _, p := range c.all() {
			if a := p.DoBatch(c.t.Context(), []node.Op{putOp("key", "value")})[0]; a.Err != nil {
				c.t.Errorf("a put through %s: %v", p.addr, a.Err)
			}
		}
	})
}
