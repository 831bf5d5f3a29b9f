package memcache

import (
	"slices"
	"strconv"

	"github.com/chordkv/chord/node"
)

const badCountMode = "CLIENT_ERROR invalid mode for ma M token"

// metaSet makes the request of ms, whose value follows.
func metaSet(s *session, q *request) string {
	m := q.meta
	q.op.Kind, q.tally, q.reply = node.OpPut, &s.door.counts.set, sayMeta("Okcs")
	life := lifetime(0)
	if m.life != nil {
		life = *m.life
	}
	switch m.mode {
	case 0, 'S', 'R':
		if m.known != nil {
			q.edit, q.tally = storeIfCAS, &s.door.counts.cas
		} else if m.mode == 'R' {
			q.op.If = node.IfPresent
		}
	case 'E':
		q.op.If = node.IfAbsent
	case 'A', 'P':
		if m.known != nil || m.born != nil {
			j := joining{before: m.mode == 'P', born: m.born, flags: m.client}
			if m.known != nil {
				j.known = *m.known
			}
			q.edit = j.edit
			return ""
		}
		if q.op.Kind, q.op.If = node.OpAppend, node.IfPresent; m.mode == 'P' {
			q.op.Kind = node.OpPrepend
		}
		return ""
	default:
		return "CLIENT_ERROR invalid mode for ms M token"
	}
	q.op.Flags = m.client
	life.expire(&q.op)
	return ""
}

// storeIfCAS is the edit of ms with a CAS number. With I, an older one leaves a stale value, which stays no longer than
// what it takes the place of.
func storeIfCAS(q *request, old *node.Result) (*node.Op, node.Result, error) {
	write, now, err := ifCAS(*q.meta.known)(q, old)
	if old.Found && err != nil && q.meta.stale && *q.meta.known < cas(old.Version) {
		write = &node.Op{Kind: node.OpPut, Value: q.op.Value, Flags: q.op.Flags | stale | old.Flags&claimed}
		now, err = node.Result{Found: true}, nil
	}
	now.Size = len(q.op.Value)
	return write, now, err
}

// metaDelete makes the request of md.
func metaDelete(s *session, q *request) string {
	m := q.meta
	q.op.Kind, q.op.If, q.tally, q.reply = node.OpDelete, node.IfPresent, &s.door.counts.delete, sayMeta("Ok")
	if m.stale || m.empty {
		q.edit = mark
	} else if m.known != nil {
		q.edit = deleteIfCAS(*m.known)
	}
	return ""
}

// mark is the edit of md where the key keeps a value.
func mark(q *request, old *node.Result) (*node.Op, node.Result, error) {
	m := q.meta
	switch {
	case !old.Found:
		return nil, node.Result{}, refused(node.Missing, old)
	case m.known != nil && *m.known != cas(old.Version):
		return nil, node.Result{}, refused(node.Changed, old)
	}
	if err := readable(old); err != nil {
		return nil, node.Result{}, err
	}
	write := &node.Op{Kind: node.OpPut, Value: old.Value, Flags: old.Flags & clientFlags}
	if m.empty {
		write.Value, write.Flags, write.TTL = nil, m.client, node.Forever
	}
	if m.stale {
		write.Flags |= stale
	}
	if m.life != nil {
		write.TTL = 0
		m.life.expire(write)
	}
	return write, node.Result{Found: true}, nil
}

// metaCount makes the request of ma.
func metaCount(s *session, q *request) string {
	m := q.meta
	c := &counting{by: m.by, life: m.life}
	q.tally, q.reply = &s.door.counts.incr, sayMetaCount
	switch m.mode {
	case 0, 'I', '+':
	case 'D', '-':
		c.down, q.tally = true, &s.door.counts.decr
	default:
		return badCountMode
	}
	if m.known != nil {
		c.known = *m.known
	}
	if m.born != nil {
		c.initial, c.born = &m.initial, m.first()
	}
	q.edit = func(q *request, old *node.Result) (*node.Op, node.Result, error) {
		m.before, m.made = old.Left, !old.Found
		return c.edit(q, old)
	}
	wantsTTL := slices.ContainsFunc(m.flags, func(flag []byte) bool { return flag[0] == 't' })
	if !wantsTTL { // which the result of an increment lacks
		q.count = c
	}
	return ""
}

func sayMetaCount(s *session, q *request, out []byte) []byte {
	switch {
	case q.outcome() != done:
		return sayMeta("Ok")(s, q, out)
	case !q.meta.value:
		return sayMeta("ctOk")(s, q, out)
	case q.meta.quiet:
		return out
	}
	out = strconv.AppendInt(append(out, "VA "...), int64(len(q.result.Value)), 10)
	out = line(q.appendFlags(out, "ctOk"), "")
	return append(append(out, q.result.Value...), "\r\n"...)
}

// sayMeta replies with the code for the outcome and the flags that are among letters.
func sayMeta(letters string) func(s *session, q *request, out []byte) []byte {
	return func(_ *session, q *request, out []byte) []byte {
		m, o := q.meta, q.outcome()
		stores, code := q.op.Kind != node.OpDelete && q.op.Kind != 0, "HD"
		switch o {
		case done:
		case missing:
			if code = "NF"; stores && q.edit == nil || m.mode == 'A' || m.mode == 'P' {
				code = "NS"
			}
		case exists:
			if code = "EX"; q.op.If == node.IfAbsent {
				code = "NS"
			}
		case notNumber:
			return line(out, notNumeric)
		default:
			return line(out, q.trouble())
		}
		if m.quiet && o == done {
			return out
		}
		return line(q.appendFlags(append(out, code...), letters), "")
	}
}
