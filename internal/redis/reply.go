package redis

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/chordkv/chord/internal/redis/quota"
)

// Reply appends replies to a buffer, in RESP2 or RESP3.
type Reply struct {
	Out []byte

	// Memory is charged for a large buffer. If it is nil, only MaxReply applies.
	Memory *quota.Scope

	RESP3 bool

	incomplete bool  // Bulk has dropped a string
	unlimited  bool  // MaxReply does not apply, because the data is in memory anyway
	reserved   int   // bytes that Memory has been charged
	err        error // see Err
}

// MaxReply is the size at which a [Reply] stops accepting bulk strings. A short command can name a large value any
// number of times, so the size of the request does not bound the reply.
const MaxReply = 64 << 20

// Finish ends the reply that starts at offset from. If the buffer reached [MaxReply] before that reply was complete,
// or memory was refused, Finish replaces the reply with an error and reports false. The caller must then drop the
// command's changes.
func (w *Reply) Finish(from int) bool {
	if !w.incomplete {
		return true
	}
	failure := ErrReplyTooLarge
	if w.err != nil {
		failure = MemoryError(w.err)
	}
	w.Truncate(from)
	w.Fail(failure)
	return false
}

// Truncate drops the replies from an offset on, and forgets that they were incomplete.
func (w *Reply) Truncate(from int) { w.Out, w.incomplete, w.err = w.Out[:from], false, nil }

func (w *Reply) header(kind byte, n int64) {
	w.Out = append(strconv.AppendInt(append(w.Out, kind), n, 10), '\r', '\n')
}

// Status writes a simple string, which must not contain line breaks.
func (w *Reply) Status(s string) {
	w.Out = append(append(append(w.Out, '+'), s...), '\r', '\n')
}

// OK writes +OK.
func (w *Reply) OK() { w.Out = append(w.Out, "+OK\r\n"...) }

// oneLine keeps line breaks in a client's argument from ending an error reply.
var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// Fail writes an error. Its text must begin with an upper-case prefix, as that of an [Error] does.
func (w *Reply) Fail(err error) {
	w.Out = append(append(append(w.Out, '-'), oneLine.Replace(strings.TrimRight(err.Error(), "\r\n"))...), '\r', '\n')
}

// Integer writes an integer.
func (w *Reply) Integer(n int64) { w.header(':', n) }

// Bool writes the integer 1 or 0.
func (w *Reply) Bool(b bool) {
	if b {
		w.Integer(1)
	} else {
		w.Integer(0)
	}
}

// Bulk writes a bulk string, unless the buffer is full: see [Reply.Finish].
func (w *Reply) Bulk(b []byte) {
	if len(w.Out) > MaxReply && !w.unlimited {
		w.incomplete = true
		return
	}
	if !w.Reserve(len(b)) {
		return
	}
	w.header('$', int64(len(b)))
	w.Out = append(append(w.Out, b...), '\r', '\n')
}

// Text writes a bulk string that the server chose. MaxReply does not apply.
func (w *Reply) Text(s string) {
	w.header('$', int64(len(s)))
	w.Out = append(append(w.Out, s...), '\r', '\n')
}

// Null writes null in place of a string.
func (w *Reply) Null() {
	if w.RESP3 {
		w.Out = append(w.Out, "_\r\n"...)
	} else {
		w.Out = append(w.Out, "$-1\r\n"...)
	}
}

// NullArray writes null in place of an array.
func (w *Reply) NullArray() {
	if w.RESP3 {
		w.Out = append(w.Out, "_\r\n"...)
	} else {
		w.Out = append(w.Out, "*-1\r\n"...)
	}
}

// Array starts an array. The caller must write n replies.
func (w *Reply) Array(n int) { w.header('*', int64(n)) }

// Bulks writes an array of bulk strings.
func (w *Reply) Bulks(list [][]byte) {
	w.Array(len(list))
	w.reserveBulks(list)
	for _, b := range list {
		w.Bulk(b)
	}
}

// Map starts a map. The caller must write n keys, each followed by its value.
func (w *Reply) Map(n int) {
	if w.RESP3 {
		w.header('%', int64(n))
	} else {
		w.header('*', int64(2*n))
	}
}

// Set starts a set. The caller must write n replies.
func (w *Reply) Set(n int) {
	if w.RESP3 {
		w.header('~', int64(n))
	} else {
		w.Array(n)
	}
}

// Verbatim writes text that is meant for people.
func (w *Reply) Verbatim(s string) {
	if !w.RESP3 {
		w.Text(s)
		return
	}
	w.header('=', int64(len(s)+4))
	w.Out = append(append(append(w.Out, "txt:"...), s...), '\r', '\n')
}

// Push starts an out-of-band message. The caller must write n replies.
func (w *Reply) Push(n int) {
	if w.RESP3 {
		w.header('>', int64(n))
	} else {
		w.Array(n)
	}
}

// decodeBulks is the inverse of [Reply.Bulks]. The result aliases reply.
func decodeBulks(reply []byte) (list [][]byte) {
	for _, rest, _ := bytes.Cut(reply, []byte("\n")); len(rest) > 0; {
		var header []byte
		header, rest, _ = bytes.Cut(rest[1:], []byte("\r\n"))
		n, _ := ParseInt(header)
		list, rest = append(list, rest[:n:n]), rest[n+2:]
	}
	return list
}
