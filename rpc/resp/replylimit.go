package resp

import (
	"context"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/rpc/door"
)

// raise returns a higher reply limit for a program, and reserves the memory for such a reply.
func (x *dispatch) raise(g *group) (int, error) {
	limit, received := g.program.ReplyLimit, int(x.replyBytes.Load())
	next := min(max(8*limit, x.mediumReply()), maxReplyBytes-received)
	switch memory := quota.From(x.ctx); {
	case next <= limit, x.overflowed.Load():
		return 0, door.ErrTooMuch
	case g.local:
		return x.reserve(limit, next)
	case limit < x.mediumReply() && memory.Take(2*next) == nil: // many such replies fit at once, even in a small pool
		memory.Return(2 * next)
		return next, nil
	}
	credit, err := x.borrow()
	if err == nil && credit-received <= limit {
		err = quota.ErrTooLarge
	}
	return credit - received, err
}

// reserve waits for the memory for a reply of next bytes, and for its copy in the output buffer. If the account can
// never have that much, reserve settles for less, but for more than limit. It returns the size of the reply.
func (x *dispatch) reserve(limit, next int) (int, error) {
	for {
		err := quota.Acquire(x.ctx, 2*next)
		if err == nil {
			quota.From(x.ctx).Return(2 * next) // the account keeps holding the memory, until the reply takes it
			return next, nil
		}
		if next = limit + (next-limit)/4*3; !errors.Is(err, quota.ErrTooLarge) || next < limit+quota.Allowance {
			return 0, err
		}
	}
}

// borrow waits for the credit for all replies of the pipeline, and returns its size. It gives up while there is still
// time to run a program. Otherwise, under overload, each client would get its turn just before its deadline, and none
// would succeed.
func (x *dispatch) borrow() (int, error) {
	ctx := x.ctx
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(memoryWait, time.Until(deadline)/2)))
		defer cancel()
	}
	return quota.Borrow(ctx, maxReplyBytes)
}

// makeRoom waits for the memory that a reply has lacked, and reports whether to send its program again.
func (x *dispatch) makeRoom(shortage error) bool {
	if quota.From(x.ctx).Credit() > 0 { // earlier replies have used it up
		return quota.Await(x.ctx, shortage)
	}
	_, err := x.borrow()
	return err == nil
}
