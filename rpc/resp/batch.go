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

// writeBatch is joints of several clients on one key, which become one write. While one is under way, those who come stand
// in line, and the next takes all of them along. So a queue that many clients share costs its messages for a crowd, not
// for each of them.
type writeBatch struct {
	members []*keySteps
	panics  door.Tasks
}

// maxBatchSteps is how many steps a crowd has, unless those of its first joint are more.
const maxBatchSteps = 256

// lead carries out a crowd.
func (b *writeBatch) lead(d *Door) {
	defer d.batches.leave(b)
	defer b.panics.Catch()
	last := b.members[len(b.members)-1].ctx      // who came last has most time left
	ctx := door.Own(context.WithoutCancel(last)) // all of them may do it: see joint.run
	if late, limited := last.Deadline(); limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, late)
		defer cancel()
	}
	b.write(ctx, d)
}

// write reads the key, asks all joints what they do, one after the other, and writes what they leave.
func (b *writeBatch) write(ctx context.Context, d *Door) {
	var v redis.Value
	backing := d.backing(ctx, b.members[0].key)
	r, err := d.keys.Update(ctx, backing.Key, func(old *node.Result) (*node.Op, error) {
		for {
			d.discard(ctx, &v) // an attempt before this one was in vain
			v.Load(backing, old, time.Now().UnixMilli())
			if whole, err := b.apply(&v, old); err != nil {
				return nil, err
			} else if whole {
				return v.Write()
			} // else without the one that has failed, and what it has changed
		}
	})
	if err != nil && !errors.Is(err, node.ErrUnknown) {
		d.discard(ctx, &v)
	}
	if errors.Is(err, collection.ErrTooMuch) && len(b.members) > 1 { // together
		for _, g := range b.members {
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

// apply reports whether no joint has failed half way. An error is that of all.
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

// batchQueues has the keys that joints are at work on, each with those who stand in line. Who may wait for long stands in
// another line, as a crowd takes as long as its most patient joint.
type batchQueues struct {
	mu     sync.Mutex
	queues map[queueKey][]*keySteps
}

type queueKey struct {
	key      string
	blocking bool
}

func (g *keySteps) queueKey() queueKey { return queueKey{string(g.key), g.blocking} }

// enter returns the crowd of a joint: one that is carried out, or one that the joint, as its first, has to lead.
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
	return <-g.batch, nil // its crowd has begun, and looks at what the client has sent
}

// leave tells all that their crowd is carried out, and has the next one begin.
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
