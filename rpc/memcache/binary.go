package memcache

import (
	"encoding/binary"
	"math"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/item"
)

// A packet of the binary protocol is a header, extras, a key and a value. The header has, in network order: magic
// byte, opcode, length of the key (2), of the extras (1), data type (1), in a reply its status (2), length of all that
// follows (4), opaque (4), CAS number (8).
const (
	requestMagic = 0x80
	replyMagic   = 0x81
	headerBytes  = 24
)

// packet is what a request keeps of the header that it came with.
type packet struct {
	opcode  byte
	opaque  uint32
	cas     uint64
	refused status // 0 if it is not
	quiet   bool   // a reply that says what was to be expected is left out
	named   bool   // the reply has the key
}

// readBinary reads a packet from the front of in. It returns how many bytes that has, 0 if they are not complete.
func readBinary(s *session, in []byte, r *door.Run) int {
	if in[0] != requestMagic {
		r.Close = true
		return 0
	}
	if len(in) < headerBytes {
		r.Need = headerBytes
		return 0
	}
	announced := int64(binary.BigEndian.Uint32(in[8:]))
	body := int(min(announced, math.MaxInt-headerBytes)) // a body that overflows a 32-bit int is too large either way
	key, extras := int(binary.BigEndian.Uint16(in[2:])), int(in[4])
	q := &s.next
	*q = request{packet: packet{opcode: in[1], opaque: binary.BigEndian.Uint32(in[12:]), cas: binary.BigEndian.Uint64(in[16:])}}
	c, value, whole := binaryCommands[in[1]], body-extras-key, headerBytes+body
	large := value > s.door.cfg.MaxValue
	switch {
	case value < 0:
		r.Close = true
		s.refusePacket(q, unknownOpcode)
		return headerBytes
	case !large && len(in) >= whole && s.login(q, in[headerBytes+extras:whole-value], in[whole-value:whole]):
		s.requests = append(s.requests, request{packet: q.packet, text: q.text, reply: sayPacketText})
	case !s.visitor.Known() && whole <= door.MaxStrange && !large && len(in) < whole:
		r.Need = whole
		return 0
	case !s.visitor.Known():
		r.Close = true
		s.refusePacket(q, notAllowed)
	case c == nil: // SASL, too, where nobody has to log in: clients go on without
		s.refusePacket(q, unknownOpcode)
	case !c.takes(key, extras, value):
		r.Close = true
		s.refusePacket(q, badArguments)
	case large && len(in) < whole-value:
		r.Need = whole - value
		return 0
	case !large && len(in) < whole:
		r.Need = whole
		return 0
	default:
		args := in[headerBytes : whole-value]
		q.name, q.op.Key = args[extras:], args[extras:]
		q.packet.quiet, q.packet.named, q.metric = in[1] == c.quiet, c.named, s.door.commands[c.like].metric
		c.read(s, q, args[:extras])
		if !large {
			s.add(q, in[whole-value:whole])
			r.Close = s.leaving
			return whole
		}
		if q.replaces() { // as in the text protocol
			s.add(&request{op: node.Op{Kind: node.OpDelete, Key: q.op.Key}}, nil)
		}
		s.refusePacket(q, valueTooLarge)
	}
	r.Skip = max(headerBytes+announced-int64(len(in)), 0)
	return min(whole, len(in))
}

func (s *session) refusePacket(q *request, why status) {
	q.packet.refused = why
	s.requests = append(s.requests, request{packet: q.packet, reply: sayPacket})
}

// status is the outcome of a packet.
type status uint16

const (
	notFound      status = 1
	keyExists     status = 2
	valueTooLarge status = 3
	badArguments  status = 4
	notStored     status = 5
	notANumber    status = 6
	notAllowed    status = 0x20
	unknownOpcode status = 0x81
	outOfMemory   status = 0x82
	internalError status = 0x84
)

var statusTexts = map[status]string{
	notFound: "Not found", keyExists: "Data exists for key.", valueTooLarge: "Too large.", badArguments: "Invalid arguments",
	notStored: "Not stored.", notANumber: "Non-numeric server-side value for incr or decr", notAllowed: "Auth failure.",
	unknownOpcode: "Unknown command", outOfMemory: "Out of memory",
}

// status says how a request ended. The text is that of a failure.
func (q *request) status() (s status, text string) {
	switch o := q.outcome(); {
	case q.packet.refused != 0:
		s = q.packet.refused
	case o == done:
		return 0, ""
	case o == missing && q.appends():
		s = notStored
	case o == missing:
		s = notFound
	case o == exists:
		s = keyExists
	case o == notNumber:
		s = notANumber
	case door.FailureOf(q.err) == door.Invalid && q.outgrowsLimit():
		s = valueTooLarge
	case door.FailureOf(q.err) == door.Full:
		s = outOfMemory
	default:
		return internalError, q.trouble()
	}
	return s, statusTexts[s]
}

// appendPacket writes a reply. Its value may come in two parts.
func (q *request) appendPacket(out []byte, s status, extras, key, value []byte) []byte {
	out = append(out, replyMagic, q.packet.opcode)
	out = binary.BigEndian.AppendUint16(out, uint16(len(key)))
	out = append(out, byte(len(extras)), 0)
	out = binary.BigEndian.AppendUint16(out, uint16(s))
	out = binary.BigEndian.AppendUint32(out, uint32(len(extras)+len(key)+len(value)))
	out = binary.BigEndian.AppendUint32(out, q.packet.opaque)
	known := uint64(0)
	if s == 0 && q.op.Kind != node.OpDelete {
		known = item.CAS(q.result.Version)
	}
	out = binary.BigEndian.AppendUint64(out, known)
	return append(append(append(out, extras...), key...), value...)
}

// sayPacket replies that a command is done, or why it is not.
func sayPacket(_ *session, q *request, out []byte) []byte {
	s, text := q.status()
	if s == 0 && q.packet.quiet {
		return out
	}
	return q.appendPacket(out, s, nil, nil, []byte(text))
}

// sayPacketText replies with a text, or why there is none.
func sayPacketText(s *session, q *request, out []byte) []byte {
	if q.packet.refused != 0 {
		return sayPacket(s, q, out)
	}
	return q.appendPacket(out, 0, nil, nil, []byte(q.text))
}

// sayPacketValue replies with flags and value.
func sayPacketValue(s *session, q *request, out []byte) []byte {
	s.endReads(q)
	code, text := q.status()
	var key []byte
	if q.packet.named {
		key = q.name
	}
	switch {
	case code == notFound && q.packet.quiet:
		return out
	case code == notFound && key != nil:
		return q.appendPacket(out, code, nil, key, nil)
	case code != 0:
		return q.appendPacket(out, code, nil, nil, []byte(text))
	}
	flags := binary.BigEndian.AppendUint32(nil, uint32(q.result.Flags))
	return q.appendPacket(out, 0, flags, key, q.result.Value)
}

func sayPacketNumber(s *session, q *request, out []byte) []byte {
	if q.outcome() != done || q.packet.quiet {
		return sayPacket(s, q, out)
	}
	n, _ := item.Unsigned(q.result.Value)
	return q.appendPacket(out, 0, nil, nil, binary.BigEndian.AppendUint64(nil, n))
}
