package wire

import (
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A program travels as a ChangeRequest. A server of an earlier release does not know its kind, and rejects that one
// operation with ErrInvalid.

func (c *OpCall) appendProgram(b []byte) []byte {
	op := &c.Op
	b, at := begin(b, fieldChange)
	b = appendBytes(b, 1, op.Key)
	b = appendBytes(b, 2, op.Value)
	b = appendUint(b, 3, uint64(op.Level))
	b = appendBool(b, 4, c.Direct)
	b = appendBytes(b, 5, requestToProto(&op.Request))
	b = appendBool(b, 6, op.Retry)
	b = appendUint(b, 7, uint64(chordv1.ChangeKind_CHANGE_KIND_PROGRAM))
	b = appendUint(b, 17, uint64(ageToProto(op.Age)))
	return end(appendUint(b, 19, op.Floor), at)
}

// readChange decodes a ChangeRequest. The key and value of a program point into the message.
func (c *OpCall) readChange(message []byte) (err error) {
	var m chordv1.ChangeRequest
	if !readProgram(message, &m) {
		m = chordv1.ChangeRequest{}
		if err := m.UnmarshalVT(message); err != nil {
			return err
		}
	}
	c.Direct = m.Direct
	c.Op, err = ChangeFromProto(&m)
	return err
}

// readProgram decodes a ChangeRequest without allocating. It returns false unless the message is a program that has only
// the fields that appendProgram writes.
func readProgram(message []byte, m *chordv1.ChangeRequest) bool {
	f := fields{rest: message}
	for f.next() {
		switch f.number {
		case 1:
			m.Key = f.bytes
		case 2:
			m.Value = f.bytes
		case 3:
			m.Level = chordv1.Level(f.uint)
		case 4:
			m.Direct = f.uint != 0
		case 5:
			m.Request = f.bytes
		case 6:
			m.Retry = f.uint != 0
		case 7:
			m.Kind = chordv1.ChangeKind(f.uint)
		case 17:
			m.AgeMs = uint32(f.uint)
		case 19:
			m.Floor = f.uint
		default:
			return false
		}
	}
	return f.err == nil && m.Kind == chordv1.ChangeKind_CHANGE_KIND_PROGRAM
}
