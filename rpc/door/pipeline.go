package door

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/internal/client"
)

// BatchRing is an optional interface for a [Ring] that can execute a batch of operations at little more than the cost
// of one operation.
type BatchRing interface {
	// DoBatch executes the operations without retrying. The operations must all have different keys. The batch is not
	// atomic.
	DoBatch(ctx context.Context, ops []node.Op) []node.Answer
}

// batchRing returns the Ring as a BatchRing, if it is one.
func (k *Keys) batchRing() (BatchRing, bool) {
	switch r := k.Ring.(type) {
	case Together: // first, because a type that embeds a ring and overrides DoTogether also inherits DoBatch
		return formerBatchRing{r}, true
	case BatchRing:
		return r, true
	}
	return nil, false
}

// doAll executes operations in order per key and concurrently across keys. The first operations of all keys form one
// batch. A later operation waits until the outcome of the previous one is certain, because a retry could otherwise
// overtake it.
func (k *Keys) doAll(ctx context.Context, ops []node.Op) []node.Answer {
	if ctx.Err() != nil { // all operations fail at once, which needs no goroutines
		answers := make([]node.Answer, len(ops))
		for i := range ops {
			answers[i].Index = i
			answers[i].Result, answers[i].Err = k.Do(ctx, ops[i])
		}
		return answers
	}
	ring, ok := k.batchRing()
	if ok && len(ops) > 1 && client.DistinctKeys(ops) {
		return k.doBatch(ctx, ring, k.toKeep(ops), nothingNext)
	}
	chains := client.ChainsOf(ops)
	if len(chains) < len(ops) && repeatsGets(ops, chains) {
		return k.doOnce(ctx, ops, chains)
	}
	if !ok || len(chains) < 2 {
		var tasks Tasks
		answers := rpc.DoAll(ctx, func(ctx context.Context, op node.Op) (node.Result, error) {
			defer tasks.Catch() // it has goroutines of its own
			return k.Do(ctx, op)
		}, ops)
		tasks.Check()
		return answers
	}
	first, answers := make([]node.Op, len(chains)), make([]node.Answer, len(ops))
	for i, chain := range chains {
		first[i] = ops[chain[0]]
	}
	for i, a := range k.doBatch(ctx, ring, first, func(i int) func() {
		if len(chains[i]) == 1 {
			return nil
		}
		return func() {
			for _, n := range chains[i][1:] {
				answers[n].Index = n
				answers[n].Result, answers[n].Err = k.Do(ctx, ops[n])
			}
		}
	}) {
		a.Index = chains[i][0]
		answers[a.Index] = a
	}
	return answers
}

// repeatsGets reports whether each key with several operations has only equal gets.
func repeatsGets(ops []node.Op, chains [][]int) bool {
	for _, chain := range chains {
		for _, n := range chain[1:] {
			a, b := &ops[chain[0]], &ops[n]
			if !a.Reads() || !b.Reads() || a.Bare != b.Bare || a.Peek != b.Peek || a.Level != b.Level {
				return false
			}
		}
	}
	return true
}

// doOnce executes the first operation of each chain, and gives its answer to the whole chain.
func (k *Keys) doOnce(ctx context.Context, ops []node.Op, chains [][]int) []node.Answer {
	first, answers := make([]node.Op, len(chains)), make([]node.Answer, len(ops))
	for i, chain := range chains {
		first[i] = ops[chain[0]]
	}
	for i, a := range k.doAll(ctx, first) {
		for _, n := range chains[i] {
			answers[n] = node.Answer{Index: n, Result: a.Result, Err: a.Err}
		}
	}
	return answers
}

// toKeep returns the operations in a slice that doBatch may keep. It copies them unless they are all reads, which
// doBatch does not modify, and go to a ring that is done with them when it returns.
func (k *Keys) toKeep(ops []node.Op) []node.Op {
	_, shareable := k.Ring.(*localRing)
	for i := 0; shareable && i < len(ops); i++ {
		shareable = ops[i].Kind == node.OpGet
	}
	if shareable {
		return ops
	}
	return slices.Clone(ops)
}

// doBatch executes operations on different keys as one batch, and retries those that fail. It keeps ops, which the
// ring may still read after a timeout. next returns what to run once the outcome of an operation is certain, or nil.
func (k *Keys) doBatch(ctx context.Context, ring BatchRing, ops []node.Op, next func(i int) func()) []node.Answer {
	began := time.Now()
	for i := range ops {
		k.begin(&ops[i])
		k.clock.stamp(ctx, &ops[i], began)
	}
	defer func() {
		for i := range ops {
			k.end(&ops[i])
		}
	}()
	answers := ring.DoBatch(ctx, ops)
	k.retryAll(ctx, began, ops, answers, next)
	return answers
}

// retryAll completes operations whose first attempts have the given answers. next is as for doBatch.
func (k *Keys) retryAll(ctx context.Context, began time.Time, ops []node.Op, answers []node.Answer, next func(i int) func()) {
	var tasks Tasks
	for i := range answers {
		a, then := &answers[i], next(i)
		if a.Index = i; a.Err == nil && a.Result.Replaced == nil && then == nil {
			continue
		}
		tasks.Go(func() {
			a.Result, a.Err = k.retry(ctx, began, ops[i], a.Result, a.Err)
			if a.Err == nil && a.Result.Replaced != nil {
				k.free(ctx, ops[i], a.Result)
			}
			if then != nil {
				then()
			}
		})
	}
	tasks.Wait()
}

// nothingNext is the argument of doBatch if no operation waits for another.
func nothingNext(int) func() { return nil }
