package door

import (
	"context"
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
	ring, ok := k.batchRing()
	chains := client.ChainsOf(ops)
	var tasks Tasks
	if !ok || len(chains) < 2 || ctx.Err() != nil {
		answers := rpc.DoAll(ctx, func(ctx context.Context, op node.Op) (node.Result, error) {
			defer tasks.Catch() // it has goroutines of its own
			return k.Do(ctx, op)
		}, ops)
		tasks.Check()
		return answers
	}
	first := make([]node.Op, len(chains))
	for i, chain := range chains {
		first[i] = ops[chain[0]]
		k.begin(&first[i])
	}
	defer func() {
		for i := range first {
			k.end(&first[i])
		}
	}()
	answers, began := make([]node.Answer, len(ops)), time.Now()
	for i, a := range ring.DoBatch(ctx, first) {
		chain := chains[i]
		carryOn := func() {
			r, err := k.retry(ctx, began, first[i], a.Result, a.Err)
			if err == nil && r.Replaced != nil {
				k.free(ctx, first[i], r)
			}
			answers[chain[0]] = node.Answer{Index: chain[0], Result: r, Err: err}
			for _, n := range chain[1:] {
				r, err := k.Do(ctx, ops[n])
				answers[n] = node.Answer{Index: n, Result: r, Err: err}
			}
		}
		if len(chain) == 1 && a.Err == nil {
			carryOn() // which does not wait
		} else {
			tasks.Go(carryOn)
		}
	}
	tasks.Wait()
	return answers
}
