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

// held is a network that can delay operations, or reject them as if an election were in progress.
type held struct {
	*wire
	late, refused *atomic.Int64 // the delay, and the time until which operations are rejected, in nanoseconds
}

func (h held) Do(ctx context.Context, to ring.Ref, op node.Op) (node.Result, error) {
	if time.Now().UnixNano() < h.refused.Load() {
		time.Sleep(delay)
		return node.Result{}, &node.SupersededError{}
	}
	time.Sleep(time.Duration(h.late.Load()))
	return h.wire.Do(ctx, to, op)
}

// A put takes effect, its response is lost, and another put overwrites it. All replicas of the key then restart and
// forget their requests. A retry of the first put is not applied again, however long it is in flight.
func TestRepeatedAfterAPowerCut(t *testing.T) {
	for _, c := range []struct{ back, again, age, late, refused time.Duration }{
		{back: 2 * time.Second, again: 8 * time.Second, late: 1500 * time.Millisecond},
		{back: 80 * time.Second, again: 100 * time.Second, age: time.Minute}, // the age that is assumed if a client does not send one
		{back: 100 * time.Millisecond, refused: 1500 * time.Millisecond},
	} {
		t.Run(fmt.Sprint(c.back), func(t *testing.T) {
			inCluster(t, 402, node.DefaultConfig(), func(k *cluster) {
				var late, refused atomic.Int64
				k.peers = func(w *wire) node.Peers { return held{w, &late, &refused} }
				procs := k.bootstrap(7, 1)
				k.converge(time.Minute)
				k.put(procs[0], "k", "before")
				group := k.group("k")
				asker := procs[slices.IndexFunc(procs, func(p *process) bool { return !slices.Contains(group, p) })]
				time.Sleep(2 * time.Minute)
				first := put("k", "first", node.Always)
				first.Request = node.RequestID{1}
				began := time.Now()
				k.do(group[0], first)
				k.put(asker, "k", "second")
				time.Sleep(c.back)
				for _, p := range group {
					k.kill(p)
				}
				for _, p := range group {
					if err := k.restart(p.id, p.addr, p.store).Join(k.t.Context(), []string{asker.addr}); err != nil {
						k.t.Fatal(err)
					}
				}
				k.converge(time.Minute)
				time.Sleep(time.Until(began.Add(c.again)))
				late.Store(int64(c.late))
				refused.Store(time.Now().Add(c.refused).UnixNano())
				if first.Again(time.Since(began)); c.age > 0 {
					first.Age = c.age
				}
				_, _ = asker.Do(k.t.Context(), first) // the result depends on whether any replica remembers the first attempt
				late.Store(0)
				k.wantValue(asker, "k", "second")
			})
		})
	}
}

// One attempt of a request was assigned a version that the owner's store does not have. Another attempt, whose
// condition does not hold, must report an unknown outcome.
func TestRepeatedBesideALostMessage(t *testing.T) {
	inCluster(t, 404, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(3, 1)
		c.converge(time.Minute)
		before := c.do(procs[0], put("k", "before", node.IfAbsent))
		owner := procs[slices.IndexFunc(procs, func(p *process) bool { return p.addr == before.Owner.Addr })]
		create := put("k", "again", node.IfAbsent)
		create.Request = node.RequestID{1}
		version := before.Version
		version.Time++
		owner.Give(create.Request, version)
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		defer cancel()
		if _, err := owner.Do(ctx, create); !errors.Is(err, node.ErrUnknown) || ctx.Err() != nil {
			c.t.Errorf("got %v", err)
		}
		c.wantValue(procs[0], "k", "before")
	})
}
