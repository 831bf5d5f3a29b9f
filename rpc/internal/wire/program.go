package wire

import (
	"errors"
	"io"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A program is sent as a ChangeRequest with its own kind. A server that does not know the kind rejects that one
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
	b = appendUint(b, 19, op.Floor)
	b = appendUint(b, 20, uint64(op.Deadline))
	return end(appendUint(b, 21, uint64(op.Issued)), at)
}

// readChange decodes a ChangeRequest. The key and value of a program point into the message.
func (c *OpCall) readChange(message []byte) (err error) {
	var m chordv1.ChangeRequest
	isProgram := readProgram(message, &m)
	if !isProgram {
		m = chordv1.ChangeRequest{}
		if err := m.UnmarshalVT(message); err != nil {
			return err
		}
	}
	c.Direct = m.Direct
	c.Op, err = ChangeFromProto(&m)
	return err
}

// readProgram decodes a ChangeRequest without allocating. It returns false unless the message is a program that has
// only the fields that appendProgram writes.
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
		case 20:
			m.DeadlineMs = int64(f.uint)
		case 21:
			m.IssuedMs = int64(f.uint)
		default:
			return false
		}
	}
	return f.err == nil && m.Kind == chordv1.ChangeKind_CHANGE_KIND_PROGRAM
}

const (
	// maxInlineReply limits a reply that travels in a batch. Nothing is reserved for a reply before the program runs, so
	// this limit times the number of calls in flight bounds the memory for a caller that does not read.
	maxInlineReply = 64 << 10
	// PartBytes is the size of the parts in which ProgramService carries a program or a reply.
	PartBytes = 128 << 10
)

// LargeProgram reports whether op is a program that must be sent with ProgramService.Run.
func LargeProgram(op *node.Op) bool {
	return op.Kind == node.OpProgram && len(op.Value) > MaxBatchBytes
}

// LargeReply reports whether the result of op has a reply that must be fetched with ProgramService.Claim.
func LargeReply(op *node.Op, r *node.Result) bool {
	return op.Kind == node.OpProgram && len(r.Value) > maxInlineReply
}

// CheckProgramSize returns an error that wraps node.ErrInvalid if a program or reply is too large.
func CheckProgramSize(size int) error {
	if size < 0 || size > node.MaxProgramBytes {
		return Invalid(BadField("size", "the data has %d bytes, but the limit is %d", size, node.MaxProgramBytes))
	}
	return nil
}

// FirstPart returns the first message of ProgramService.Run, without data.
func (c *OpCall) FirstPart() *chordv1.RunRequest {
	op := &c.Op
	return &chordv1.RunRequest{TimeoutMs: c.Timeout, Size: uint32(len(op.Value)), Change: &chordv1.ChangeRequest{
		Kind: chordv1.ChangeKind_CHANGE_KIND_PROGRAM, Key: op.Key, Level: levelToProto(op.Level), Direct: c.Direct,
		Request: requestToProto(&op.Request), Retry: op.Retry, AgeMs: ageToProto(op.Age), Floor: op.Floor,
		DeadlineMs: op.Deadline, IssuedMs: op.Issued,
	}}
}

// ProgramResult decodes the response of the server at addr to ProgramService.Run.
func ProgramResult(addr string, m *chordv1.ChangeResponse) (node.Result, error) {
	owner, arc, err := servedFromProto(m.GetServed())
	if err != nil {
		return node.Result{}, Malformed(addr, err)
	}
	return node.Result{
		Found: m.GetExisted(), Value: m.GetReply(), Version: VersionFromProto(m.GetVersion()), Acks: int(m.GetAcks()),
		Fresh: m.GetFresh(), Owner: owner, Arc: arc,
	}, nil
}

// part is a message of ProgramService that carries a part of a program or reply.
type part interface {
	GetSize() uint32
	GetData() []byte
}

// JoinParts reads the rest of a stream whose first message has arrived, and returns the data of all its messages.
func JoinParts[P part](first P, next func() (P, error)) ([]byte, error) {
	size := int(first.GetSize())
	if err := CheckProgramSize(size); err != nil {
		return nil, err
	}
	whole := make([]byte, 0, size)
	for m := first; len(whole)+len(m.GetData()) <= size; {
		whole = append(whole, m.GetData()...)
		var err error
		m, err = next()
		switch {
		case err == nil:
		case !errors.Is(err, io.EOF):
			return nil, err
		case len(whole) < size:
			return nil, Invalid(BadField("data", "the stream ended after %d of %d bytes", len(whole), size))
		default:
			return whole, nil
		}
	}
	return nil, Invalid(BadField("data", "the stream has more than the announced %d bytes", size))
}
