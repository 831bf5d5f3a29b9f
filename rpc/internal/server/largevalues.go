package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// The other limits of a stream let it hold one message in each direction, whatever its size, and they only estimate the
// sizes of replies. That is too generous for the largest values, so those also count, with their actual sizes, against
// limits for the whole server.

const (
	// largeValue is the size above which a value or a message counts. A full batch of small calls stays below it.
	largeValue = wire.MaxBatchBytes + wire.MaxBatchBytes/4
	// minLargeValues is how many large values can always be in transit in each direction, and maxStreamValues is how many
	// of them one stream may have. A single caller that stops reading therefore blocks only itself.
	minLargeValues, maxStreamValues = 4, 2
	// While a large value holds its memory, its frames stream is closed unless it moves transitBytes in each
	// transitTimeout.
	transitTimeout = 30 * time.Second
	transitBytes   = 1 << 20
)

// largeValues holds those limits. A reply to a client may wait for another server's reply, so they cannot share one.
type largeValues struct{ fromClients, toClients, toServers transferMemory }

func newLargeValues(bytes int) largeValues {
	each := max(bytes/minLargeValues, 1)
	limit := func() transferMemory {
		return transferMemory{each, semaphore.NewWeighted(int64(each) * minLargeValues), new(atomic.Int32)}
	}
	return largeValues{limit(), limit(), limit()}
}

// closeIfStalled closes the frames stream of ctx, if it has one, when it becomes too slow before stop is called.
func closeIfStalled(ctx context.Context) (stop func()) {
	stream := frames.StreamOf(ctx)
	if stream == nil {
		return func() {}
	}
	ctx, stop = context.WithCancel(stream.Context())
	go func() {
		for ctx.Err() == nil {
			before := stream.Moved()
			select {
			case <-ctx.Done():
			case <-time.After(transitTimeout):
				if stream.Moved()-before < transitBytes {
					stream.Close()
				}
			}
		}
	}()
	return stop
}

// arrival is the memory of a large message that a client is sending, until its calls count toward the load.
type arrival struct {
	ctx    context.Context
	memory transferMemory
	bytes  int
	stop   func()
}

// begin implements frames.Stream.BeforeLarge.
func (a *arrival) begin(size int) error {
	if size <= largeValue {
		return nil
	}
	defer frames.Hold(a.ctx)()
	if err := a.memory.acquire(a.ctx, size); err != nil {
		return err
	}
	a.bytes, a.stop = size, closeIfStalled(a.ctx)
	return nil
}

func (a *arrival) end() {
	if a.bytes > 0 {
		a.stop()
		a.memory.release(a.bytes)
		a.bytes = 0
	}
}

// returnsLargeValue reports whether a reply of that size must go through answerValue.
func (k *opStream) returnsLargeValue(call *wire.OpCall, size int) bool {
	return call.Op.Kind == node.OpGet && (size > largeValue || k.replies.plain && size > smallResponse)
}

// answerValue sends the reply to a get of a large value, and never blocks. Without memory for the value, it drops the
// reply, and executes the get again once there is memory. The message of the call must not be released.
func (k *opStream) answerValue(entered entry, call *wire.OpCall, reply wire.OpReply) {
	if k.replies.plain {
		k.answerPlain(entered, call, reply)
		return
	}
	size, memory := reply.Size(), k.s.largeValues.toServers
	if k.client {
		memory = k.s.largeValues.toClients
	}
	send := func(reply wire.OpReply) {
		answer, stop := entered.answerOp(call, reply), closeIfStalled(k.ctx)
		answer.sent = func() {
			stop()
			memory.release(size)
			k.values.Release(1)
		}
		k.replies.post(answer)
	}
	hasSlot := k.values.TryAcquire(1)
	if hasSlot {
		if acquired := memory.tryAcquire(size); acquired {
			send(reply)
			return
		}
		k.values.Release(1)
	}
	k.s.count.Slowed()
	go func() {
		ctx, cancel := k.s.bounded(k.ctx, call.Timeout)
		defer cancel()
		err := k.values.Acquire(ctx, 1)
		if err == nil {
			if err = memory.acquire(ctx, size); err != nil {
				k.values.Release(1)
			}
		}
		if err != nil {
			k.replies.post(entered.answerOp(call, wire.Failed(fmt.Errorf("wait for the memory for a large value: %w", err))))
			return
		}
		send(k.execute(ctx, call))
	}()
}
