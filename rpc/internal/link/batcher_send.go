package link

import (
	"context"
	"runtime"
	"time"

	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Pace says how long a call may wait for others to share its message. A lazy call waits at most lazyHold, and any other
// call at most maxHold. A message takes all queued calls along, whatever their pace.
type Pace uint8

// The paces, in order of increasing urgency.
const (
	// Lazy calls wait for a more urgent call, or for Flush. Nobody should be waiting for their replies.
	Lazy Pace = iota
	// Gathered calls wait while the peer has replied to none of the Gathered calls in the previous message. A caller
	// that sends one call at a time therefore never waits.
	Gathered
	// balanced calls, which come from blocking callers, are sent at once while fewer than promptCalls are in flight.
	// Otherwise they wait until as many calls are queued as are in flight.
	balanced
	// AtOnce calls do not wait.
	AtOnce
)

const (
	promptCalls = 4
	maxGathered = 32 << 10 // bytes of Gathered calls that are worth a message of their own
	maxHold     = time.Millisecond
	maxLazy     = 96 << 10 // bytes of Lazy calls that are worth a message of their own
	lazyHold    = 50 * time.Millisecond
)

// outlet is the sending side of an open stream. The batcher's lock guards its state. Any goroutine may send a message
// if that does not block, and the batcher's sender goroutine sends all others.
type outlet[C, R any] struct {
	stream batchStream[C, R]
	server *Hosted     // see batchStream
	hold   *time.Timer // runs while queued calls are not due; the sender goroutine waits for it
	held   bool        // the timer is running
	lazy   bool        // it runs for lazyHold
	late   bool        // the timer has expired, so the queued calls are due

	busy     bool // a goroutine is sending the message in calls, and owns that field
	blocked  bool // that goroutine could not send without blocking, and has left the message to the sender goroutine
	calls    []C
	messages uint64 // how many the stream has carried
	checked  uint64 // that number when retire last ran
}

// dueOrHeld reports whether a message can and should be sent now. If the queued calls are not due yet, it starts the
// timer that limits their wait. The caller holds mu.
func (b *batcher[C, R]) dueOrHeld() (due bool) {
	o := b.out
	if o == nil || o.busy || len(b.queue) == 0 {
		return false // the goroutine that opens the stream, or that is sending, checks the queue afterward
	}
	lazy := b.pace == Lazy
	switch {
	case o.late:
		due = true
	case lazy:
		due = b.bytes >= maxLazy
	case b.pace == Gathered:
		due = b.awaited == 0 || b.bytes >= maxGathered
	case b.pace == balanced:
		due = len(b.sent) < promptCalls || len(b.queue) >= len(b.sent)
	default:
		due = true
	}
	if !due && (!o.held || o.lazy && !lazy) {
		o.held, o.lazy = true, lazy
		if lazy {
			o.hold.Reset(lazyHold)
		} else {
			o.hold.Reset(maxHold)
		}
	}
	return due
}

// Flush makes the queued calls due. It does not block.
func (b *batcher[C, R]) Flush() {
	if b.shared != nil && b.sparing.Load() {
		b.shared.Flush()
	}
	b.mu.Lock()
	if len(b.queue) > 0 {
		b.pace = AtOnce
	}
	b.sendAndUnlock()
}

// directMessages is how many messages a goroutine other than the sender sends in a row. It has other work to do.
const directMessages = 2

// sendAndUnlock sends the calls that are due without blocking, and leaves to the sender goroutine what it cannot send.
// The caller holds mu, which sendAndUnlock releases.
func (b *batcher[C, R]) sendAndUnlock() {
	defer b.mu.Unlock()
	for n := 0; ; n++ {
		due := b.dueOrHeld()
		if !due {
			return
		}
		if n == directMessages || b.pace == balanced || b.bytes > frames.SmallMessage {
			b.wakeSender()
			return
		}
		o := b.out
		b.take(o)
		b.mu.Unlock()
		sent := len(o.calls) == 0 || o.stream.trySend(o.calls)
		b.mu.Lock()
		if !sent {
			o.blocked = true
			b.wakeSender()
			return
		}
		o.release()
	}
}

// release makes the outlet available for the next message. The caller holds the batcher's lock.
func (o *outlet[C, R]) release() {
	clear(o.calls)
	o.calls, o.busy, o.blocked = o.calls[:0], false, false
}

// send is the sender goroutine. It moves calls from the queue to the stream until sending fails, ctx ends, or it
// has retired the outlet.
func (b *batcher[C, R]) send(ctx context.Context, o *outlet[C, R]) (retired bool) {
	var idle <-chan time.Time
	if b.sparing != nil {
		idle = time.Tick(b.idleTime)
	}
	for {
		b.mu.Lock()
		due := b.dueOrHeld()
		if due {
			b.take(o)
		}
		ours := due || o.blocked
		b.mu.Unlock()
		if ours {
			if len(o.calls) > 0 {
				if err := o.stream.send(o.calls); err != nil {
					return false
				}
			}
			b.mu.Lock()
			o.release()
			b.mu.Unlock()
			continue
		}
		select {
		case <-o.hold.C:
			b.mu.Lock()
			o.late, o.held = o.held, false
			b.mu.Unlock()
		case <-b.wake:
			// The first caller has woken the sender, but others may be about to call, especially those whose replies
			// have just arrived in the same message. Yielding lets them join this batch, and is nearly free if there
			// are none.
			runtime.Gosched()
		case <-idle:
			if retired = b.retire(o); retired {
				return true
			}
		case <-ctx.Done():
			return false
		}
	}
}

// take dequeues as many calls as fit in one message, marks them as sent, and puts them in the outlet, which the caller
// must release. It fails the calls for virtual nodes that the connected server does not host. The caller holds mu.
func (b *batcher[C, R]) take(o *outlet[C, R]) {
	if o.held {
		o.hold.Stop()
	}
	o.busy, o.held, o.late = true, false, false
	before := b.lastSeq
	n, bytes := 0, 0
	for ; n < len(b.queue); n++ {
		w := b.queue[n]
		tooLarge := w.state == queued && len(o.calls) > 0 && bytes+w.bytes > wire.MaxBatchBytes
		if len(o.calls) == wire.MaxBatchCalls || tooLarge {
			break
		}
		b.bytes -= w.bytes
		if w.state == abandoned {
			continue
		}
		if o.server != nil && !o.server.accepts(w.call.For()) {
			w.state, w.err = answered, misdirectedError(b.addr)
			go w.wake()
			continue
		}
		bytes += w.bytes
		b.lastSeq++
		w.seq, w.state = b.lastSeq, sent
		w.message, w.grace = o.messages+1, b.grace
		w.call.Head().Seq = w.seq
		b.sent[w.seq] = w
		o.calls = append(o.calls, w.call)
		if w.pace == Gathered && b.awaited <= before {
			b.awaited = w.seq
		}
	}
	if len(o.calls) > 0 {
		o.messages++
	}
	rest := copy(b.queue, b.queue[n:])
	clear(b.queue[rest:])
	b.queue = b.queue[:rest]
	if rest == 0 {
		b.pace = Lazy
	}
	if b.dequeued != nil {
		close(b.dequeued)
		b.dequeued = nil
	}
}
