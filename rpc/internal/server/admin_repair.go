package server

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// repairReports is the interval between the progress reports of a repair.
const repairReports = 250 * time.Millisecond

// Repair synchronizes the replicas of the requested key ranges, and streams its progress.
func (a adminService) Repair(request *chordv1.RepairRequest, stream grpc.ServerStreamingServer[chordv1.RepairProgress]) error {
	within, err := withinFromProto(request.GetWithin())
	if err != nil {
		return wire.ErrorToStatus(wire.Invalid(err))
	}
	p, err := a.s.process()
	if err != nil {
		return wire.ErrorToStatus(err)
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	reports, done := make(chan node.Repaired), make(chan error, 1)
	go func() {
		done <- p.Repair(ctx, within, func(r node.Repaired) {
			select {
			case reports <- r:
			case <-ctx.Done():
			}
		})
	}()
	ticker := time.NewTicker(repairReports)
	defer ticker.Stop()
	for {
		m := &chordv1.RepairProgress{}
		select {
		case r := <-reports:
			m.Repaired = repairedToProto(r)
		case <-ticker.C:
		case err := <-done:
			return wire.ErrorToStatus(err)
		case <-a.s.stopping:
			cancel()
			<-done
			return wire.ErrorToStatus(node.ErrNotReady)
		}
		m.Status = repairToProto(p.RepairStatus())
		if err := stream.Send(m); err != nil {
			return err
		}
	}
}

// withinFromProto decodes an optional key range. The default is the whole ring.
func withinFromProto(m *chordv1.Arc) (ring.Arc, error) {
	if m == nil {
		return ring.FullArc(), nil
	}
	return wire.ArcFromProto("within", m)
}

// Recover makes key ranges that have lost quorum available again, with their surviving replicas.
func (a adminService) Recover(ctx context.Context, request *chordv1.RecoverRequest) (*chordv1.RecoverResponse, error) {
	within, err := withinFromProto(request.GetWithin())
	if err != nil {
		return nil, wire.ErrorToStatus(wire.Invalid(err))
	}
	p, err := a.s.process()
	if err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	if a.opts.Recovering != nil {
		a.opts.Recovering(ctx)
	}
	response := new(chordv1.RecoverResponse)
	if a.opts.Recover != nil {
		response, err = a.opts.Recover(ctx, within)
	} else {
		err = p.Recover(ctx, within)
	}
	if err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	return response, nil
}

func repairToProto(s node.RepairStatus) *chordv1.RepairStatus {
	return &chordv1.RepairStatus{
		Behind: uint32(s.Behind), Comparing: uint32(s.Comparing), Waiting: uint32(s.Waiting),
		Moved: s.Moved, Bytes: s.Bytes, Left: s.Left, LeftMs: s.LeftTime.Milliseconds(),
		Held: uint32(s.Held), HeldMs: s.HeldTime.Milliseconds(),
	}
}

func repairedToProto(r node.Repaired) *chordv1.RepairedArc {
	m := &chordv1.RepairedArc{
		Node: wire.RefToProto(r.Node), Peer: wire.RefToProto(r.Peer), Arc: wire.ArcToProto(r.Arc), Sent: int64(r.Sent), Received: int64(r.Received),
	}
	if r.Err != nil {
		m.Error = wire.Clip(r.Err.Error())
	}
	return m
}
