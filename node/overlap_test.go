package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// In these tests, several attempts of one request are at the owner at the same time. That happens when an owner resumes
// after a pause, and finds all attempts that a client has sent meanwhile.

var overlapping = node.RequestID{1}

// sluggish is a store in which Apply is slow for the records of the request with the ID overlapping.
type sluggish struct {
	node.Store
	takes time.Duration
}

func (s sluggish) Apply(records []node.Record) ([]node.Version, error) {
	if len(records) > 0 && records[0].Request == overlapping {
		time.Sleep(s.takes)
	}
	return s.Store.Apply(records)
}

// lateAnswers is a network on which the responses to Fetch take 200 ms.
type lateAnswers struct{ *wire }

func (n lateAnswers) Fetch(ctx context.Context, to node.Member, by node.Ballot, wants []node.Want) ([]node.Found, error) {
	found, err := n.wire.Fetch(ctx, to, by, wants)
	time.Sleep(200 * time.Millisecond)
	return found, err
}

// sluggishOwner starts three servers with sluggish stores, and returns the owner of the key k.
func (c *cluster) sluggishOwner(takes time.Duration) *process {
	var procs []*process
	for i := range 3 {
		id := node.Identity{Process: [16]byte{byte(i + 1)}, VNodes: 1}
		procs = append(procs, c.restart(id, fmt.Sprintf("10.0.0.%d:7400", i+1), sluggish{store.NewMemory(), takes}))
	}
	c.assemble(procs)
	c.converge(time.Minute)
	return c.owner("k")
}

// The first attempt finds that the condition does not hold, and waits for the replicas to confirm that. Another write
// then makes the condition hold, and two more attempts arrive. All three attempts must report the same outcome.
func TestMessagesOfARequestAgree(t *testing.T) {
	inCluster(t, 405, node.DefaultConfig(), func(c *cluster) {
		c.peers = func(w *wire) node.Peers { return lateAnswers{w} }
		owner := c.sluggishOwner(5 * time.Millisecond)
		replace := put("k", "replaced", node.IfPresent)
		replace.Request = overlapping
		var errs [3]error
		var messages sync.WaitGroup
		for i, after := range []time.Duration{0, 110 * time.Millisecond, 111 * time.Millisecond} {
			messages.Go(func() {
				time.Sleep(after)
				_, errs[i] = owner.Serve(c.t.Context(), replace)
			})
		}
		time.Sleep(100 * time.Millisecond)
		c.do(owner, put("k", "created", node.IfAbsent))
		messages.Wait()
		switch {
		case errors.Join(errs[:]...) == nil:
			c.wantValue(owner, "k", "replaced")
		case !slices.ContainsFunc(errs[:], func(err error) bool { return !errors.Is(err, node.ErrCondition) }):
			c.wantValue(owner, "k", "created")
		default:
			c.t.Errorf("got %v, want all to be done, or all to be refused", errs)
		}
	})
}

// Attempts of one request that arrive in the same batch do not deadlock, and all get the same outcome.
func TestMessagesOfARequestInABatch(t *testing.T) {
	inCluster(t, 406, node.DefaultConfig(), func(c *cluster) {
		owner := c.sluggishOwner(5 * time.Millisecond)
		count := increment("k", 1)
		count.Request = overlapping
		for _, a := range owner.DoBatch(c.t.Context(), []node.Op{count, count, count}) {
			if a.Err != nil || a.Result.Number != 1 {
				c.t.Errorf("message %d: got %d, %v; want 1", a.Index, a.Result.Number, a.Err)
			}
		}
		c.wantValue(owner, "k", "1")
	})
}

// An attempt does not wait forever for an earlier attempt that hangs. It reports an unknown outcome, and not a failure.
func TestMessageBehindOneThatHangs(t *testing.T) {
	inCluster(t, 407, node.DefaultConfig(), func(c *cluster) {
		hangs := 3 * c.cfg.ReplicaTimeout
		owner := c.sluggishOwner(hangs)
		count := increment("k", 1)
		count.Request = overlapping
		began := time.Now()
		var first sync.WaitGroup
		first.Go(func() {
			if _, err := owner.Serve(c.t.Context(), count); err != nil {
				c.t.Errorf("the first message: %v", err)
			}
		})
		time.Sleep(time.Millisecond)
		if _, err := owner.Serve(c.t.Context(), count); !errors.Is(err, node.ErrUnknown) || time.Since(began) >= hangs {
			c.t.Errorf("the second message: got %v after %v, want %v before the first ends", err, time.Since(began), node.ErrUnknown)
		}
		first.Wait()
		if r := c.do(owner, count); r.Number != 1 {
			c.t.Errorf("the third message: got %d, want 1", r.Number)
		}
	})
}
