package memcache

import (
	"slices"
	"strconv"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/item"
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
			q.edit = &item.Edit{Kind: item.Store, CAS: m.known, Flags: m.client, Life: &life, Stale: m.stale}
			q.tally = &s.door.counts.cas
		} else if m.mode == 'R' {
			q.op.If = node.IfPresent
		}
	case 'E':
		q.op.If = node.IfAbsent
	case 'A', 'P':
		if m.known != nil || m.born != nil {
			q.edit = &item.Edit{Kind: item.Append, CAS: optionalCAS(m.known), Flags: m.client, Born: m.born}
			if m.mode == 'P' {
				q.edit.Kind = item.Prepend
			}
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
	life.Expire(&q.op)
	return ""
}

// metaDelete makes the request of md.
func metaDelete(s *session, q *request) string {
	m := q.meta
	q.op.Kind, q.op.If, q.tally, q.reply = node.OpDelete, node.IfPresent, &s.door.counts.delete, sayMeta("Ok")
	if m.stale || m.empty {
		q.edit = &item.Edit{Kind: item.Mark, CAS: m.known, Flags: m.client, Life: m.life, Stale: m.stale, Empty: m.empty}
	} else if m.known != nil {
		q.edit = &item.Edit{Kind: item.Delete, CAS: m.known}
	}
	return ""
}

// metaCount makes the request of ma.
func metaCount(s *session, q *request) string {
	m := q.meta
	e := &item.Edit{Kind: item.Count, CAS: optionalCAS(m.known), Life: m.life, Born: m.first(), By: m.by, Initial: m.initial}
	q.tally, q.reply = &s.door.counts.incr, sayMetaCount
	switch m.mode {
	case 0, 'I', '+':
	case 'D', '-':
		e.Down, q.tally = true, &s.door.counts.decr
	default:
		return badCountMode
	}
	wantsTTL := slices.ContainsFunc(m.flags, func(flag []byte) bool { return flag[0] == 't' })
	q.edit, q.increments = e, !wantsTTL // the result of an increment lacks the TTL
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
