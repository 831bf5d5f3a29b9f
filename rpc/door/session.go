package door

import (
	"cmp"
	"context"
	"time"
)

// Session implements a protocol for one connection. The Server never calls its methods concurrently.
type Session interface {
	// Serve executes complete commands from the start of the input buffer in, appends their replies to r.Out, and returns
	// the number of bytes consumed. Unconsumed input is passed again when more has arrived, so an incomplete command
	// consumes nothing. If the session knows how many bytes that command needs, it sets r.Need.
	//
	// The input buffer is only valid until Serve returns, so anything that outlives the call, such as an operation's key
	// and value, must be copied. Serve should return after 1,024 commands, after 1 MiB of arguments, or when [Run.Enough]
	// reports true, so that the replies can be sent.
	Serve(ctx context.Context, in []byte, r *Run) (taken int)
	// Close is called once, after the last Serve.
	Close()
}

// Run holds the results of one call of Session.Serve.
type Run struct {
	Out   []byte // the replies; the session appends to it
	Need  int    // unconsumed bytes required before the next call; 0 means any new input
	Skip  int64  // bytes to discard after the consumed input, such as an oversized value
	Close bool   // close the connection after the replies, as after QUIT or a protocol error

	// Wait, if set, completes the last consumed command, which may block indefinitely. It is called after Out has been
	// sent, and returns one more reply. Its context ends when the client disconnects or the server stops. In that case
	// the connection is closed and later commands are not executed.
	Wait func(ctx context.Context) (reply []byte)

	// OwnTimeout reports that the deadline passed during a command that has a longer timeout of its own, such as
	// FLUSHALL. The commands behind it then get a new deadline. Otherwise they keep the expired one, and fail.
	OwnTimeout bool

	reads int // values that may be read; 0: maxReads

	began   time.Time
	slow    time.Duration // after which the run takes no more commands; 0: never
	started bool          // Enough has been called, so the session has had the chance to take a command
}

// slowRun is the fraction of its timeout (one 16th) after which a run takes no more commands. The next command starts a
// new run, so it does not inherit a deadline that a slow command has used up.
const slowRun = 16

const (
	maxReads      = 32      // more values of 1 MiB would exceed the reply size limit
	minReads      = 1       // until the size of the client's values is known
	maxRunReplies = 1 << 20 // bytes of replies to one run, roughly

	firstRunReplies = 256 << 10 // expected size of a client's first replies
)

// Enough reports whether the session should return and send its replies before it executes another command. The
// argument reads is the number of values that the pending commands will read, and replies is the size of the replies so
// far in bytes. Enough also reports true after a slow command, so that the next one gets its own deadline.
func (r *Run) Enough(reads, replies int) bool {
	slow := r.started && r.slow > 0 && time.Since(r.began) > r.slow
	r.started = true
	return slow || reads >= cmp.Or(r.reads, maxReads) || replies >= maxRunReplies
}

// nextReads returns how many values the next run may read.
func (r *Run) nextReads() int {
	if len(r.Out) >= maxRunReplies {
		return max(r.reads/2, 1)
	}
	return min(2*r.reads, maxReads)
}

// Expired reports whether the deadline of ctx has passed. Unlike ctx.Err, it does not depend on the order in which
// timers with the same deadline fire.
func Expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}
