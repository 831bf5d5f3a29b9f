package server

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/metrics"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// ticketGrace is how long a ticket stays valid after the program's deadline. The sender's own deadline is slightly
// later than the program's, so the sender may still claim the reply.
const ticketGrace = time.Second

var errTooManyReplies = fmt.Errorf(
	"%w: the program has run, but the server has too many unread replies to keep another", node.ErrUnknown)

// largeReplies holds the replies to programs that are too large for a batch, until their senders claim them.
type largeReplies struct {
	memory transferMemory // bytes of the replies that are held or being sent
	count  metrics.Counter

	mu       sync.Mutex
	byTicket map[uint64]heldReply
	waitRoom int // how many more bytes of replies may wait for memory in the background
}

type heldReply struct {
	value  []byte
	expiry *time.Timer
}

func newLargeReplies(maxUnread int, count metrics.Counter) *largeReplies {
	return &largeReplies{
		memory: newTransferMemory(maxUnread), count: count, byTicket: make(map[uint64]heldReply), waitRoom: maxUnread,
	}
}

// beginWait counts a reply that is about to call hold on a goroutine of its own, until endWait is called. It reports
// false if too many bytes are waiting. Such replies need a limit, because they do not slow down their producer.
func (l *largeReplies) beginWait(bytes int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waitRoom <= 0 {
		return false
	}
	l.waitRoom -= bytes
	return true
}

func (l *largeReplies) endWait(bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waitRoom += bytes
}

// hold removes a large reply from the result of op and returns its ticket. It returns 0 for any other result.
//
// When the memory for replies is used up, hold waits until ctx ends. The context must have a deadline.
func (l *largeReplies) hold(ctx context.Context, op *node.Op, r *node.Result) (ticket uint64, err error) {
	if !wire.LargeReply(op, r) {
		return 0, nil
	}
	size := len(r.Value)
	if size > node.MaxProgramBytes {
		return 0, fmt.Errorf("%w: the program has run, but its reply has %d bytes, and the limit is %d", node.ErrUnknown, size, node.MaxProgramBytes)
	}
	acquired := l.memory.tryAcquire(size)
	if !acquired {
		l.count.Slowed()
		if err := l.memory.acquire(ctx, size); err != nil {
			return 0, errTooManyReplies
		}
	}
	l.count.Holds(size)
	ticket = rand.Uint64() | 1 // random, so that a ticket from before a restart matches nothing
	deadline, _ := ctx.Deadline()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byTicket[ticket] = heldReply{r.Value, time.AfterFunc(max(time.Until(deadline), 0)+ticketGrace, func() {
		if value, ok := l.take(ticket); ok {
			l.release(value)
		}
	})}
	r.Value = nil
	return ticket, nil
}

// take returns a reply and invalidates its ticket. The caller must release the reply.
func (l *largeReplies) take(ticket uint64) (value []byte, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	held, ok := l.byTicket[ticket]
	if ok {
		held.expiry.Stop()
		delete(l.byTicket, ticket)
	}
	return held.value, ok
}

func (l *largeReplies) release(value []byte) {
	l.count.Holds(-len(value))
	l.memory.release(len(value))
}
