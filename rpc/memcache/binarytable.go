package memcache

import (
	"encoding/binary"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/item"
)

// These opcodes are more than rows.
const (
	opFlush = 0x08
	opStats = 0x10
	opTouch = 0x1c
)

// binaryCommand is a row of the table of opcodes.
type binaryCommand struct {
	opcode byte
	quiet  byte   // the opcode that leaves out replies that say what was to be expected; 0: there is none
	like   string // the text command that does the same
	extras int    // bytes of them
	key    bool   // it has one
	value  bool   // it may have one
	named  bool   // its reply has the key

	// read makes a request, which has the key already, of the extras and what else the packet says.
	read func(s *session, q *request, extras []byte)
}

var binaryTable = []binaryCommand{
	{opcode: 0x00, quiet: 0x09, like: "get", key: true, read: packetGet},
	{opcode: 0x0c, quiet: 0x0d, like: "get", key: true, named: true, read: packetGet},
	{opcode: 0x1d, quiet: 0x1e, like: "gat", extras: 4, key: true, read: packetTouch},
	{opcode: 0x23, quiet: 0x24, like: "gat", extras: 4, key: true, named: true, read: packetTouch},
	{opcode: opTouch, like: "touch", extras: 4, key: true, read: packetTouch},
	{opcode: 0x01, quiet: 0x11, like: "set", extras: 8, key: true, value: true, read: packetStore(node.OpPut, node.Always)},
	{opcode: 0x02, quiet: 0x12, like: "add", extras: 8, key: true, value: true, read: packetStore(node.OpPut, node.IfAbsent)},
	{opcode: 0x03, quiet: 0x13, like: "replace", extras: 8, key: true, value: true, read: packetStore(node.OpPut, node.IfPresent)},
	{opcode: 0x0e, quiet: 0x19, like: "append", key: true, value: true, read: packetStore(node.OpAppend, node.IfPresent)},
	{opcode: 0x0f, quiet: 0x1a, like: "prepend", key: true, value: true, read: packetStore(node.OpPrepend, node.IfPresent)},
	{opcode: 0x04, quiet: 0x14, like: "delete", key: true, read: packetDelete},
	{opcode: 0x05, quiet: 0x15, like: "incr", extras: 20, key: true, read: packetCount(false)},
	{opcode: 0x06, quiet: 0x16, like: "decr", extras: 20, key: true, read: packetCount(true)},
	{opcode: 0x0a, like: "mn", read: func(_ *session, q *request, _ []byte) { q.reply = sayPacket }},
	{opcode: 0x0b, like: "version", read: func(_ *session, q *request, _ []byte) {
		q.reply = func(_ *session, q *request, out []byte) []byte {
			return q.appendPacket(out, 0, nil, nil, []byte(version))
		}
	}},
	{opcode: 0x07, quiet: 0x17, like: "quit", read: func(s *session, q *request, _ []byte) { s.leaving, q.reply = true, sayPacket }},
	{opcode: opFlush, quiet: 0x18, like: "flush_all", extras: 4, read: packetFlush},
	{opcode: opStats, like: "stats", read: packetStats},
}

// binaryCommands has the table by opcode, the quiet ones too.
var binaryCommands = func() (all [256]*binaryCommand) {
	for i := range binaryTable {
		c := &binaryTable[i]
		all[c.opcode] = c
		if c.quiet != 0 {
			all[c.quiet] = c
		}
	}
	return all
}()

// takes reports whether a packet may have parts of these lengths.
func (c *binaryCommand) takes(key, extras, value int) bool {
	switch {
	case key > maxKey || value > 0 && !c.value:
		return false
	case c.opcode == opStats:
		return extras == 0
	case c.opcode == opFlush && extras == 0:
		return key == 0
	}
	return c.key == (key > 0) && extras == c.extras
}

func packetGet(s *session, q *request, _ []byte) {
	q.op.Kind, q.tally, q.reply = node.OpGet, &s.door.counts.get, sayPacketValue
}

func packetTouch(s *session, q *request, extras []byte) {
	q.op.Kind, q.op.Bare, q.reply = node.OpGet, q.packet.opcode == opTouch, sayPacketValue
	if life := lifetime(binary.BigEndian.Uint32(extras)); life.Over() {
		q.edit, q.tally = &item.Edit{Kind: item.Take}, &s.door.counts.touch
	} else {
		s.touch(q.op.Key, life)
	}
}

func packetStore(kind node.Kind, condition node.Condition) func(s *session, q *request, extras []byte) {
	return func(s *session, q *request, extras []byte) {
		q.op.Kind, q.op.If, q.tally, q.reply = kind, condition, &s.door.counts.set, sayPacket
		var life lifetime
		if kind == node.OpPut {
			q.op.Flags, life = uint64(binary.BigEndian.Uint32(extras)), lifetime(binary.BigEndian.Uint32(extras[4:]))
			life.Expire(&q.op)
		}
		switch known := q.packet.cas; {
		case known == 0:
		case kind == node.OpPut:
			q.edit, q.tally = &item.Edit{Kind: item.Store, CAS: new(known), Flags: q.op.Flags, Life: new(life)}, &s.door.counts.cas
		case kind == node.OpAppend:
			q.edit = &item.Edit{Kind: item.Append, CAS: new(known)}
		default:
			q.edit = &item.Edit{Kind: item.Prepend, CAS: new(known)}
		}
	}
}

func packetDelete(s *session, q *request, _ []byte) {
	q.op.Kind, q.op.If, q.tally, q.reply = node.OpDelete, node.IfPresent, &s.door.counts.delete, sayPacket
	if q.packet.cas != 0 {
		q.edit = &item.Edit{Kind: item.Delete, CAS: new(q.packet.cas)}
	}
}

// packetCount reads incr and decr. Its extras are what to add, the first value if there is none, and its lifetime.
func packetCount(down bool) func(s *session, q *request, extras []byte) {
	return func(s *session, q *request, extras []byte) {
		e := &item.Edit{Kind: item.Count, CAS: optionalCAS(new(q.packet.cas)), By: binary.BigEndian.Uint64(extras), Down: down}
		if born := binary.BigEndian.Uint32(extras[16:]); born != 1<<32-1 { // which is: there must be one
			e.Initial, e.Born = binary.BigEndian.Uint64(extras[8:]), new(lifetime(born))
		}
		q.edit, q.increments, q.tally, q.reply = e, true, &s.door.counts.incr, sayPacketNumber
		if down {
			q.tally = &s.door.counts.decr
		}
	}
}

func packetFlush(s *session, q *request, extras []byte) {
	delay := lifetime(0)
	if len(extras) > 0 {
		delay = lifetime(binary.BigEndian.Uint32(extras))
	}
	if q.reply = sayPacket; !s.flush(delay) {
		q.packet.refused = notAllowed
	}
}
