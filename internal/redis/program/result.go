package program

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
)

// Result is the outcome of a program that has taken effect.
type Result struct {
	Replies  [][]byte  // one for each step, in RESP
	Modified bool      // a step has changed a key
	Messages []Message // what its scripts have published, in order; the sender must deliver them

	// Hits and Misses count the keys that read-only commands outside scripts have found, and have not found.
	Hits, Misses int

	// Undeclared lists the keys, without their prefix, that scripts with [Step.Tracked] have used but not declared.
	Undeclared [][]byte
}

// MaxUndeclared limits [Result.Undeclared]. A list of this length may be incomplete.
const MaxUndeclared = 64

// Message is a message that a script has published.
type Message struct {
	Channel, Text []byte
	Shard         bool // it was published with SPUBLISH
	Step          int  // the position of the script among the steps
}

// The reasons, besides those of other packages, for which a program fails as a whole. See [DecodeResult].
var (
	ErrMalformed     = errors.New("the program or its result is malformed")
	ErrChanged       = errors.New("a watched key has changed")
	ErrNoSource      = errors.New("the owner does not have the source of the script")
	ErrDenied        = errors.New("the client lacks permission")
	ErrReplyTooLarge = errors.New("the replies exceed the size limit")
	ErrTooSlow       = errors.New("the commands took too long")
	ErrInvalidKey    = errors.New("the owner has rejected a key")
	ErrReserved      = errors.New("the elements are reserved for blocked clients")
	ErrPanic         = errors.New("internal error while executing the command")
)

// The first byte of a result. A failure is followed by its text. Otherwise the result continues with the number of
// replies, each reply after its length in four bytes, the numbers of hits, misses and messages, and the messages.
// The list of undeclared keys follows only if it is not empty, because earlier releases would reject it.
const (
	unmodified = iota
	modified
	firstFailure // the position in failures is added to it
)

// failures lists the errors that a result can carry. Servers of different releases exchange positions in this list, so
// new entries belong at the end.
var failures = []error{
	ErrMalformed, ErrChanged, ErrNoSource, ErrDenied, ErrReplyTooLarge, ErrTooSlow, ErrPanic,
	collection.ErrTooMuch, quota.ErrTooLarge, quota.ErrExhausted, node.ErrCorrupt, node.ErrApart, node.ErrStoreFull,
	ErrInvalidKey,
	ErrReserved,
}

// failure is one of failures, with a more specific text.
type failure struct {
	kind error
	text string
}

func (f *failure) Error() string { return f.text }
func (f *failure) Unwrap() error { return f.kind }

// encodeFailure returns the result of a program that has failed, or nil if err is not one of failures.
func encodeFailure(err error) []byte {
	for i, kind := range failures {
		if errors.Is(err, kind) {
			return append([]byte{byte(firstFailure + i)}, err.Error()...)
		}
	}
	return nil
}

func appendMessages(b []byte, messages []Message) []byte {
	b = binary.AppendUvarint(b, uint64(len(messages)))
	for _, m := range messages {
		b = appendBytes(appendBytes(append(b, flag(m.Shard, 1)), m.Channel), m.Text)
		b = binary.AppendUvarint(b, uint64(m.Step))
	}
	return b
}

// DecodeResult decodes the reply to a program. The result aliases b.
//
// If the program has failed as a whole, it had no effect, and the error matches one of this package's errors or
// [collection.ErrTooMuch], [quota.ErrTooLarge], [quota.ErrExhausted], [node.ErrCorrupt], [node.ErrApart] or
// [node.ErrStoreFull]. An [ErrDenied] has the text of the error that [Rights] returned, and an
// [ErrInvalidKey] says which limit the key exceeds. If b cannot be decoded, the error matches both
// [ErrMalformed] and [node.ErrUnknown].
func DecodeResult(b []byte) (Result, error) {
	d := decoder{rest: b}
	first := int(d.byte())
	if first >= firstFailure {
		if first-firstFailure >= len(failures) { // a later release has added the reason
			return Result{}, errors.New(string(d.rest))
		}
		return Result{}, &failure{failures[first-firstFailure], string(d.rest)}
	}
	r := Result{Modified: first == modified, Replies: make([][]byte, d.count())}
	for i := range r.Replies {
		if size := d.take(4); size != nil {
			r.Replies[i] = d.take(uint64(binary.BigEndian.Uint32(size)))
		}
	}
	r.Hits, r.Misses = int(d.number()), int(d.number())
	for n := d.count(); n > 0 && !d.failed; n-- {
		m := Message{Shard: d.byte() != 0, Channel: d.bytes(), Text: d.bytes(), Step: int(d.number())}
		if m.Step < 0 || m.Step >= len(r.Replies) {
			d.fail()
		}
		r.Messages = append(r.Messages, m)
	}
	if len(d.rest) > 0 && d.rest[0] != 0 {
		r.Undeclared = d.list(new([][]byte))
	}
	if err := d.end(); err != nil {
		return Result{}, fmt.Errorf("%w: %w", node.ErrUnknown, err)
	}
	return r, nil
}
