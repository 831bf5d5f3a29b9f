package resp

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// writeBatch combines the steps of several clients on one key into one write. While a batch is in flight, later steps
// queue up and form the next batch. A queue that many clients share therefore costs one round of messages for each
// batch, not for each client.
type writeBatch struct {
	members []*keySteps
	panics  door.Tasks
}

// maxBatchSteps limits the steps in a batch, unless its first member alone has more.
const maxBatchSteps = 256

// lead runs the batch on behalf of all members.
func (b *writeBatch) lead(d *Door) {
	defer d.batches.leave(b)
	defer b.panics.Catch()
	last := b.members[len(b.members)-1].ctx      // the last member has the latest deadline
	ctx := door.Own(context.WithoutCancel(last)) // keySteps.run has checked each member's permissions
	if late, limited := last.Deadline(); limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, late)
		defer cancel()
	}
	b.write(ctx, d)
}

// write reads the key, applies the steps of each member in turn, and writes the result.
func (b *writeBatch) write(ctx context.Context, d *Door) {
	var v redis.Value
	backing := d.backing(ctx, b.members[0].key)
	r, err := d.keys.Update(ctx, backing.Key, func(old *node.Result) (*node.Op, error) {
		for {
			d.discard(ctx, &v) // in case an earlier attempt wrote pages
			backing.Memory.Release()
			v.Load(backing, old, time.Now().UnixMilli())
			if whole, err := b.apply(&v, old); err != nil {
				return nil, err
			} else if whole {
				return v.Write()
			} // otherwise start again without the member that failed
		}
	})
	if err == nil {
		d.commit(ctx, &v)
	} else if !errors.Is(err, node.ErrUnknown) {
		d.discard(ctx, &v)
	}
	if len(b.members) > 1 && mayFitAlone(err) {
		for _, g := range b.members {
			if errors.Is(g.err, errChanged) { // perhaps only by a member whose change was not written
				g.err = nil
			}
			if g.err == nil {
				alone := writeBatch{members: []*keySteps{g}}
				alone.write(ctx, d)
			}
		}
		return
	}
	for _, g := range b.members {
		if g.result = r; g.err == nil {
			g.err = err
		}
	}
}

// mayFitAlone reports whether a batch was refused, without effect, for a reason that need not hold for each member. A
// full store, for example, admits a pop but not the push that was batched with it.
func mayFitAlone(err error) bool {
	return !errors.Is(err, node.ErrUnknown) && (errors.Is(err, collection.ErrTooMuch) || errors.Is(err, node.ErrStoreFull))
}

// apply applies all members that have not failed yet. It reports false if one fails partway, which leaves v unusable.
// An error fails the whole batch.
func (b *writeBatch) apply(v *redis.Value, old *node.Result) (whole bool, err error) {
	for _, g := range b.members {
		switch {
		case g.err != nil:
		case g.watch != nil && (v.Modified() || !g.watch.same(old)):
			g.err = errChanged
		default:
			g.err = g.apply(v)
			if v.Err() != nil && !errors.Is(v.Err(), collection.ErrTooMuch) {
				g.err = nil
				return false, v.Err()
			}
			if g.err != nil {
				return false, nil
			}
		}
	}
	return true, nil
}

// batchQueues has an entry for each key with a batch in flight, holding the groups that wait for the next one. Blocking
// pops have a separate queue, because a batch runs until the latest deadline of its members.
type batchQueues struct {
	mu     sync.Mutex
	queues map[queueKey][]*keySteps
}

type queueKey struct {
	key      string
	blocking bool
}

func (g *keySteps) queueKey() queueKey { return queueKey{string(g.key), g.blocking} }

// enter waits until g is in a batch. If g is the first member, it must lead the batch. Otherwise the batch is done.
func (b *batchQueues) enter(g *keySteps) (*writeBatch, error) {
	at := g.queueKey()
	b.mu.Lock()
	line, busy := b.queues[at]
	if !busy {
		b.queues[at] = nil
		b.mu.Unlock()
		return &writeBatch{members: []*keySteps{g}}, nil
	}
	g.batch = make(chan *writeBatch, 1)
	b.queues[at] = append(line, g)
	b.mu.Unlock()
	select {
	case its := <-g.batch:
		return its, nil
	case <-g.ctx.Done():
	}
	b.mu.Lock()
	i := slices.Index(b.queues[at], g)
	if i >= 0 {
		b.queues[at] = slices.Delete(b.queues[at], i, i+1)
	}
	b.mu.Unlock()
	if i >= 0 {
		return nil, fmt.Errorf("%w: %w", door.ErrBusy, g.ctx.Err())
	}
	return <-g.batch, nil // its batch has started, and uses the client's input buffer
}

// leave wakes the members of a finished batch and starts the next one.
func (b *batchQueues) leave(done *writeBatch) {
	at := done.members[0].queueKey()
	for _, g := range done.members[1:] {
		g.batch <- done
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	line := b.queues[at]
	if len(line) == 0 {
		delete(b.queues, at)
		return
	}
	n, steps := 1, len(line[0].steps)
	for n < len(line) && steps+len(line[n].steps) <= maxBatchSteps {
		steps += len(line[n].steps)
		n++
	}
	next := &writeBatch{members: slices.Clone(line[:n])}
	b.queues[at] = slices.Clone(line[n:])
	line[0].batch <- next
}
