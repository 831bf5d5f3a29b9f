package wire

import (
	"errors"
	"io"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A program is sent as a ChangeRequest with its own kind. A server that does not know the kind rejects that one
// operation with ErrInvalid.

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
	return &chordv1.RunRequest{TimeoutMs: c.Timeout, Size: uint32(len(op.Value)), Writer: op.Writer, Change: &chordv1.ChangeRequest{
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
