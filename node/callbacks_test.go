package node_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Callbacks offers the callback form of the RPCs, which real servers use. Like rpc.Peers, it declines to bypass a
// wrapper, so the tests that set cluster.peers cover the blocking form.
func (w *wire) Callbacks(given node.Peers) any {
	if given != node.Peers(w) {
		return nil
	}
	return callbacks{w}
}

// callbacks clears each list whose validity has ended, so that the race detector reports a caller that still uses it.
type callbacks struct{ *wire }

// spareHold is how long a message that may wait is held.
const spareHold = 3 * time.Millisecond

func (w callbacks) start(call func()) {
	w.c.callbacks.Add(1)
	w.rt.Go(call)
}

func (w callbacks) StartExchange(ctx context.Context, to node.Member, parts []node.Part, mayWait bool, done func([]node.PartAnswer)) {
	w.start(func() {
		if mayWait {
			time.Sleep(spareHold)
		}
		answers := w.Exchange(ctx, to, parts)
		succeeded := !slices.ContainsFunc(answers, func(a node.PartAnswer) bool { return a.Err != nil })
		done(answers)
		if succeeded {
			clear(answers)
		}
	})
}

// Flush has nothing to do, because spareHold is shorter than an owner's patience.
func (callbacks) Flush(string) {}

func (w callbacks) StartFetch(ctx context.Context, to node.Member, wants []node.Want, done func([]node.Found, error)) {
	w.start(func() {
		found, err := w.Fetch(ctx, to, node.Ballot{}, wants)
		done(found, err)
		clear(found)
	})
}

func (w callbacks) StartConfirm(ctx context.Context, to node.Member, ranges []node.OwnedRange, done func([]bool, error)) {
	w.start(func() {
		refused, err := w.Confirm(ctx, to, ranges)
		done(refused, err)
		clear(refused)
	})
}

func (w callbacks) StartAll(
	ctx context.Context, timeout time.Duration, to ring.Ref, ops []node.Op, indexes []int, answer func(int, node.Result, error),
) {
	for _, i := range indexes {
		op := ops[i]
		w.start(func() {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			r, err := w.Do(ctx, to, op)
			answer(i, r, err)
		})
	}
}

// Concurrent batches through all servers read their own writes, with either form of the RPCs.
func TestBothFormsOfRPCs(t *testing.T) {
	for _, blocking := range []bool{false, true} {
		inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
			if blocking {
				c.peers = func(w *wire) node.Peers { return batcher{w, new(messages)} }
			}
			procs := c.bootstrap(3, 2)
			c.converge(time.Minute)
			var clients sync.WaitGroup
			for client := range 6 {
				clients.Go(func() {
					for round := range 10 {
						var puts, gets []node.Op
						for i := range 12 {
							key := fmt.Appendf(nil, "key-%d-%d", client, i)
							puts = append(puts, node.Op{Kind: node.OpPut, Key: key, Value: fmt.Appendf(nil, "%s-%d", key, round)})
							gets = append(gets, node.Op{Kind: node.OpGet, Key: key})
						}
						written := procs[client%3].DoBatch(c.t.Context(), puts)
						for i, a := range procs[round%3].DoBatch(c.t.Context(), gets) {
							if written[i].Err != nil || a.Err != nil || !slices.Equal(a.Result.Value, puts[i].Value) {
								c.t.Errorf("put %q: %v; got %q, %v", puts[i].Value, written[i].Err, a.Result.Value, a.Err)
							}
						}
					}
				})
			}
			clients.Wait()
			if n := c.callbacks.Load(); (n == 0) != blocking {
				c.t.Errorf("blocking %v: %d RPCs had the callback form", blocking, n)
			}
		})
	}
}
