package redis

import (
	"bytes"
	"fmt"
	"strings"
)

// mergeKind says how the replies for a command's keys are combined into one.
type mergeKind uint8

const (
	singleKey  mergeKind = iota // the command has one key
	mergeSum                    // add the integers
	mergeArray                  // return an array
	mergeOK                     // return OK if all replies are OK

	// Each reply lists the members of a set.
	intersection
	union
	difference // the members of the first set that are in no other
)

// Merger combines the replies for the keys of one command. The caller writes each key's reply and calls Add, and
// finally calls End.
type Merger struct {
	how    mergeKind
	writes bool
	keys   int
	from   int // the offset of the combined reply

	total  int64
	failed int
	err    Error // the first error, or ErrUnknown if any key had that

	sets     setOperation
	setBytes int // the total size of the replies that were added to sets
}

// Merger returns a merger for a command with that many keys, and writes the start of its reply.
func (c *Command) Merger(w *Reply, keys int) Merger {
	m := Merger{how: c.merge, writes: c.Flags&Write != 0, keys: keys, from: len(w.Out), sets: setOperation{how: c.merge, sets: keys}}
	if c.merge == mergeArray {
		w.Array(keys)
	}
	return m
}

// Add consumes the latest reply in w, which starts at offset at.
func (m *Merger) Add(w *Reply, at int) {
	if m.how == singleKey || w.incomplete {
		return
	}
	line := w.Out[at+1:]
	switch w.Out[at] {
	case '-':
		m.fail(Error(bytes.TrimSpace(line)))
	case '*':
		if m.how < intersection || m.failed > 0 {
			break
		}
		if m.setBytes += len(line); m.setBytes > MaxReply {
			m.fail(ErrReplyTooLarge)
		} else {
			members, before := decodeBulks(w.Out[at:]), len(m.sets.members)
			m.sets.take(members)
			if added := len(m.sets.members) - before; added > 0 { // listMembers has checked that the copies fit
				w.Memory.Force(copyCost(members, 1) / len(members) * added)
			}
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

// End completes the combined reply.
func (m *Merger) End(w *Reply) {
	switch {
	case m.how == singleKey:
	case m.failed > 0 && m.how >= intersection:
		w.Fail(m.err)
	case m.failed > 0 && m.writes && m.err != ErrUnknown && (m.total > 0 || m.how == mergeOK && m.failed < m.keys):
		// Every error but UNKNOWN promises that the command has changed nothing.
		w.Out = w.Out[:m.from]
		cause := strings.TrimSuffix(string(m.err), "; nothing was applied")
		w.Fail(fmt.Errorf("UNKNOWN the command was applied to only some of its keys: %s (%d of %d keys failed)", cause, m.failed, m.keys))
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
