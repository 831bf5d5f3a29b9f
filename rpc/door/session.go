package door

import (
	"cmp"
	"context"
)

// Session is a protocol's side of one connection. The Server calls it from one goroutine at a time.
type Session interface {
	// Serve carries out complete commands from the front of in, and appends the replies to r.Out. It returns how many
	// bytes it has taken. What is left comes again, with more behind it, so a command that is not complete takes none; if
	// the session can tell how many bytes it needs, it says so in r.Need. in is valid until Serve returns: what lives on,
	// like the key and value of an operation, has to be copied. One call carries out 1,024 commands, or 1 MiB of their
	// arguments, or until there is Enough, and comes again: replies go out in between.
	Serve(ctx context.Context, in []byte, r *Run) (taken int)
	// Close is called once, after the last Serve.
	Close()
}

// Run is one call of Session.Serve. Its context ends with the deadline of all that was read together.
type Run struct {
	Out   []byte // replies so far, to be appended to
	Need  int    // bytes at the front of what was not taken without which there is no sense in another call; 0: any more
	Skip  int64  // bytes behind those taken that are to be read and dropped: a value that is too large
	Close bool   // write the replies, then close: after QUIT, or an error of the protocol

	// Wait, if set, is the rest of the last command that was taken, which may take as long as it likes. It is called when
	// the replies so far have gone out, and returns one more. ctx ends when the client has gone or the server stops: then
	// the connection ends too, and nothing is carried out that came behind.
	Wait func(ctx context.Context) (reply []byte)

	reads int // values that may be read; 0: maxReads
}

const (
	maxReads      = 32      // values of 1 MiB: more would be too large together
	minReads      = 1       // at first, until it shows how large they are
	maxRunReplies = 1 << 20 // bytes of replies to one run, roughly

	firstRunReplies = 256 << 10 // what the first replies to a client are taken to have
)

// Enough reports whether replies are to go out before another command is carried out: so many values are to be read for
// those that have none yet, and the others have so many bytes.
func (r *Run) Enough(reads, replies int) bool {
	return reads >= cmp.Or(r.reads, maxReads) || replies >= maxRunReplies
}

// nextReads returns how many values the next run may read.
func (r *Run) nextReads() int {
	if len(r.Out) >= maxRunReplies {
		return max(r.reads/2, 1)
	}
	return min(2*r.reads, maxReads)
}
