package memcache

import (
	"strconv"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/item"
)

// metaGet makes the request of mg. It only reads, unless the flags change something, or the value is marked as stale:
// see Door.settle.
func metaGet(s *session, q *request) string {
	m := q.meta
	q.op.Kind, q.op.Bare = node.OpGet, !m.value
	q.tally, q.reply = &s.door.counts.get, sayMetaGet
	if m.life != nil {
		q.tally = &s.door.counts.touch
	}
	if m.life != nil || m.born != nil || m.soon != nil {
		q.edit = &item.Edit{Kind: item.Read, Life: m.life, Born: m.first(), Soon: m.soon, Renewed: m.renewed}
	}
	return ""
}

func sayMetaGet(_ *session, q *request, out []byte) []byte {
	m, r := q.meta, &q.result
	switch q.outcome() {
	case missing:
		if m.quiet {
			return out
		}
		return line(q.appendFlags(append(out, "EN"...), "Ok"), "")
	case failed:
		return line(out, q.trouble())
	}
	value := m.value && (m.known == nil || *m.known != item.CAS(r.Version)) // or the client has it
	if out = append(out, "HD"...); value {
		out = strconv.AppendInt(append(out[:len(out)-2], "VA "...), int64(len(r.Value)), 10)
	}
	out = q.appendFlags(out, "stcflhOk")
	if r.Flags&item.Claimed != 0 {
		out = append(out, " Z"...)
	}
	if r.Flags&item.Stale != 0 {
		out = append(out, " X"...)
	}
	if m.won {
		out = append(out, " W"...)
	}
	if out = line(out, ""); value {
		out = append(append(out, r.Value...), "\r\n"...)
	}
	return out
}

// readDebug reads me, which tells what else is known of a value.
func readDebug(_ *session, args [][]byte, q *request) string {
	if len(args) == 0 || len(args[0]) > maxKey {
		return badLine
	}
	q.name, q.op = args[0], node.Op{Kind: node.OpGet, Bare: true, Key: args[0]}
	if len(args) > 1 && string(args[1]) == "b" && !decodeKey(q) {
		return badLine
	}
	q.reply = func(_ *session, q *request, out []byte) []byte {
		switch q.outcome() {
		case missing:
			return line(out, "EN")
		case failed:
			return line(out, q.trouble())
		}
		exp := int64(-1)
		if q.result.Left > 0 {
			exp = item.Seconds(q.result.Left)
		}
		out = strconv.AppendInt(append(append(append(out, "ME "...), q.name...), " exp="...), exp, 10)
		out = strconv.AppendInt(append(out, " la="...), age(&q.result), 10)
		out = strconv.AppendUint(append(out, " cas="...), item.CAS(q.result.Version), 10)
		out = strconv.AppendInt(append(out, " fetch=no cls=1 size="...), int64(q.result.Size), 10)
		return line(out, "")
	}
	return ""
}
