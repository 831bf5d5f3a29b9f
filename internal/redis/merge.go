package redis

import (
	"bytes"
	"fmt"
)

// mergeKind is how the replies about several keys become one.
type mergeKind uint8

const (
	singleKey  mergeKind = iota // there is one key
	mergeSum                    // of numbers
	mergeArray                  // of all
	mergeOK                     // OK if all are

	// Of sets, those members that are
	intersection
	union
	difference // and in no other
)

// Merger puts the replies about a command's keys together, as they are written one behind the other.
type Merger struct {
	how  mergeKind
	keys int
	from int // where the replies begin

	total  int64
	failed int
	err    Error // the gravest
	sets   setOperation
}

// Merger returns a merger for a command with that many keys, and writes the start of its reply.
func (c *Command) Merger(w *Reply, keys int) Merger {
	m := Merger{how: c.merge, keys: keys, from: len(w.Out), sets: setOperation{how: c.merge, sets: keys}}
	if c.merge == mergeArray {
		w.Array(keys)
	}
	return m
}

// Add looks at the reply that was written last, which begins at a place.
func (m *Merger) Add(w *Reply, at int) {
	if m.how == singleKey {
		return
	}
	line := w.Out[at+1:]
	switch w.Out[at] {
	case '-':
		m.fail(Error(bytes.TrimSpace(line)))
	case '*':
		if m.how >= intersection && !m.sets.read(w.Out[at:]) {
			m.fail(ErrReplyTooLarge)
		}
	case ':':
		n, _ := ParseInt(bytes.TrimSpace(line))
		m.total += n
	}
	if m.how != mergeArray {
		w.Out = w.Out[:at]
	}
}

func (m *Merger) fail(err Error) {
	m.failed++
	if m.err == "" || err == ErrUnknown {
		m.err = err
	}
}

func (m *Merger) End(w *Reply) {
	switch {
	case m.how == singleKey:
	case m.failed > 0 && m.how >= intersection:
		w.Fail(m.err)
	case m.failed > 0:
		w.Out = w.Out[:m.from]
		w.Fail(fmt.Errorf("%w (%d of %d keys failed)", m.err, m.failed, m.keys))
	case m.how == mergeSum:
		w.Integer(m.total)
	case m.how == mergeOK:
		w.OK()
	case m.how >= intersection:
		w.members(m.sets.result())
	}
}
