package redis

import (
	"bytes"
	"strconv"
	"strings"
)

// Reply appends replies to a buffer, in the version of the protocol that the client speaks.
type Reply struct {
	Out   []byte
	RESP3 bool // RESP3
}

func (w *Reply) header(kind byte, n int64) {
	w.Out = append(strconv.AppendInt(append(w.Out, kind), n, 10), '\r', '\n')
}

// Status is a simple string: one that the server chose.
func (w *Reply) Status(s string) {
	w.Out = append(append(append(w.Out, '+'), s...), '\r', '\n')
}

func (w *Reply) OK() { w.Status("OK") }

// oneLine keeps what a client has sent from ending the line of an error.
var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// Fail is an error: a word in capitals that programs look at, then the text, on one line.
func (w *Reply) Fail(err error) {
	w.Out = append(append(append(w.Out, '-'), oneLine.Replace(strings.TrimRight(err.Error(), "\r\n"))...), '\r', '\n')
}

func (w *Reply) Integer(n int64) { w.header(':', n) }

// Bool is 1 or 0, as commands older than RESP3 answer.
func (w *Reply) Bool(b bool) {
	if b {
		w.Integer(1)
	} else {
		w.Integer(0)
	}
}

func (w *Reply) Bulk(b []byte) {
	w.header('$', int64(len(b)))
	w.Out = append(append(w.Out, b...), '\r', '\n')
}

func (w *Reply) Text(s string) {
	w.header('$', int64(len(s)))
	w.Out = append(append(w.Out, s...), '\r', '\n')
}

// Null is nothing where there might be a string.
func (w *Reply) Null() {
	if w.RESP3 {
		w.Out = append(w.Out, "_\r\n"...)
	} else {
		w.Out = append(w.Out, "$-1\r\n"...)
	}
}

// NullArray is nothing where there might be an array.
func (w *Reply) NullArray() {
	if w.RESP3 {
		w.Out = append(w.Out, "_\r\n"...)
	} else {
		w.Out = append(w.Out, "*-1\r\n"...)
	}
}

// Array begins an array of n replies, which follow.
func (w *Reply) Array(n int) { w.header('*', int64(n)) }

// Bulks is an array of strings.
func (w *Reply) Bulks(list [][]byte) {
	w.Array(len(list))
	for _, b := range list {
		w.Bulk(b)
	}
}

// Map begins a map: n times a key and its value follow.
func (w *Reply) Map(n int) {
	if w.RESP3 {
		w.header('%', int64(n))
	} else {
		w.header('*', int64(2*n))
	}
}

// Set begins a set of n replies.
func (w *Reply) Set(n int) {
	if w.RESP3 {
		w.header('~', int64(n))
	} else {
		w.Array(n)
	}
}

// Verbatim is text for people.
func (w *Reply) Verbatim(s string) {
	if !w.RESP3 {
		w.Text(s)
		return
	}
	w.header('=', int64(len(s)+4))
	w.Out = append(append(append(w.Out, "txt:"...), s...), '\r', '\n')
}

// Push begins n things that a client has not asked for now.
func (w *Reply) Push(n int) {
	if w.RESP3 {
		w.header('>', int64(n))
	} else {
		w.Array(n)
	}
}

// maxDecoded is the size of the largest reply that decodeBulks accepts.
const maxDecoded = 60 << 20

// decodeBulks is the inverse of [Reply.Bulks]. The result aliases reply. It reports false if the reply is too large.
func decodeBulks(reply []byte) (list [][]byte, ok bool) {
	if len(reply) > maxDecoded {
		return nil, false
	}
	for _, rest, _ := bytes.Cut(reply, []byte("\n")); len(rest) > 0; {
		var header []byte
		header, rest, _ = bytes.Cut(rest[1:], []byte("\r\n"))
		n, _ := ParseInt(header)
		list, rest = append(list, rest[:n:n]), rest[n+2:]
	}
	return list, true
}
