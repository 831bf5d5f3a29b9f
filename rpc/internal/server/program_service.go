package server

import (
	"context"
	"slices"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// programService implements ProgramService.
type programService struct {
	chordv1.UnimplementedProgramServiceServer
	s *Server
}

// requireDeadline rejects a transfer that could hold its memory forever.
func requireDeadline(ctx context.Context) error {
	if _, ok := ctx.Deadline(); !ok {
		return wire.Invalid(wire.BadField("deadline", "missing, although this method requires one"))
	}
	return nil
}

// Run receives a large program and executes it. It reads the program only once there is memory for it. Until then, flow
// control blocks the sender.
func (p programService) Run(stream chordv1.ProgramService_RunServer) error {
	if err := requireDeadline(stream.Context()); err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	op, err := wire.ChangeFromProto(first.GetChange())
	if err == nil && op.Kind != node.OpProgram {
		err = wire.BadField("kind", "this method accepts only programs")
	}
	if err != nil {
		return wire.Invalid(err)
	}
	if err := wire.CheckProgramSize(int(first.GetSize())); err != nil {
		return err
	}
	ctx, cancel := p.s.bounded(stream.Context(), first.GetTimeoutMs())
	defer cancel()
	if err := p.s.largePrograms.acquire(ctx, int(first.GetSize())); err != nil {
		return err
	}
	defer p.s.largePrograms.release(int(first.GetSize()))
	if op.Value, err = wire.JoinParts(first, stream.Recv); err != nil {
		return err
	}
	op.Writer = first.GetWriter()
	m, err := p.s.change(ctx, op, first.GetChange().GetDirect(), false)
	if err != nil {
		return err
	}
	return stream.SendAndClose(m)
}

func (p programService) Claim(m *chordv1.ClaimRequest, stream chordv1.ProgramService_ClaimServer) error {
	if err := requireDeadline(stream.Context()); err != nil {
		return err
	}
	reply, ok := p.s.largeReplies.take(m.GetTicket())
	if !ok {
		return wire.Invalid(wire.BadField("ticket", "the ticket is unknown, has expired or has already been used"))
	}
	defer p.s.largeReplies.release(reply)
	part := &chordv1.ClaimResponse{Size: uint32(len(reply))}
	for part.Data = range slices.Chunk(reply, wire.PartBytes) {
		if err := stream.Send(part); err != nil {
			return err
		}
		part.Size = 0
	}
	return nil
}
