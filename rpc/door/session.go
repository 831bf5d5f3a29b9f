package door

import (
	"cmp"
	"context"
	"time"

	"github.com/chordkv/chord/internal/load"
)

// Session implements a protocol for one connection. The Server never calls its methods concurrently.
type Session interface {
	// Serve executes the complete commands at the start of the input buffer. It appends their replies to r.Out and
	// returns the number of bytes that it consumed.
	//
	// Serve must not consume any part of an incomplete command. The Server passes the unconsumed input again when more
	// data has arrived. If the session knows the length of the incomplete command, it sets r.Need, so that the Server
	// waits for the rest.
	//
	// The input buffer is valid only until Serve returns. The session must copy any data that it needs for longer, such
	// as an operation's key and value.
	//
	// The context ends at the run's deadline, and not when Serve returns. If the input has waited for a paused server, the
	// deadline may have passed already.
	//
	// So that replies are sent promptly, Serve should return after 1,024 commands, after 1 MiB of arguments, or when
	// [Run.Enough] reports true.
	Serve(ctx context.Context, in []byte, r *Run) (taken int)
	// Close is called once, after the last Serve.
	Close()
}

// Run holds the results of one call of Session.Serve.
type Run struct {
	Out []byte // the buffer to which the session appends its replies
	// Need is the number of bytes of unconsumed input that the Server waits for before it calls Serve again. If Need is 0,
	// the Server calls Serve as soon as any new input arrives.
	Need  int
	Skip  int64 // bytes to discard after the consumed input, such as an oversized value
	Close bool  // close the connection after the replies, as after QUIT or a protocol error

	// Wait is set by the session if the last command that it consumed is a blocking command. The Server sends Out and
	// then calls Wait, which may block indefinitely and returns the command's reply.
	//
	// The context passed to Wait ends if the client disconnects, or after Server.Stop or Server.Disconnect. The Server
	// then closes the connection without executing any later commands.
	//
	// A client that has only closed its sending side looks like one that has disconnected. If the input ends right
	// after the command, the context therefore lasts until the command is a second old. After the end of the input, later
	// commands run unless Wait returns nil after the context has ended.
	Wait func(ctx context.Context) (reply []byte)

	// OwnTimeout is set by the session if a command has run past the deadline of the Serve call. This can happen to
	// commands that have their own timeout, such as FLUSHALL. The Server then sets a new deadline for the commands that
	// follow, which would otherwise fail at once.
	OwnTimeout bool

	// NeedsClient is set by the session if the client expects replies to its next commands. If the connection then
	// breaks, the Server executes the remaining input for only one more timeout. Otherwise it executes all of it.
	NeedsClient bool

	admission *load.Pipeline

	reads int // values that may be read; 0: maxReads

	began   time.Time
	slow    time.Duration // after which the run takes no more commands; 0: never
	started bool          // Enough has been called, so the session has had the chance to take a command
}

// slowRun is the fraction of its timeout (one 16th) after which a run takes no more commands. The next command starts a
// new run, so it does not inherit a deadline that a slow command has used up.
const slowRun = 16

const (
	maxReads      = 32      // whose sizes are not known yet; each is charged when it arrives
	minReads      = 1       // until the size of the client's values is known
	maxRunReplies = 1 << 20 // bytes of replies to one run, roughly
)

// Enough reports whether Session.Serve should return now, so that its replies are sent before it executes another
// command. The first argument is the number of values that the pending commands will read. The second argument is the
// size in bytes of the replies so far.
//
// Enough also reports true after a slow command. The next command then runs in a new call of Serve, which has a new
// deadline.
func (r *Run) Enough(reads, replies int) bool {
	slow := r.started && r.slow > 0 && time.Since(r.began) > r.slow
	r.started = true
	return slow || reads >= cmp.Or(r.reads, maxReads) || replies >= maxRunReplies
}

// Expired reports whether the deadline of ctx has passed. Unlike ctx.Err, it compares the deadline directly with the
// clock instead of waiting for the context's timer to fire. The result therefore does not depend on the order in which
// timers fire.
func Expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}
