package node

import (
	"context"

	"github.com/chordkv/chord/ring"
)

// Repair immediately synchronizes the replicas of the keys that the server owns in the given key range. It calls report
// for each replica that it compares. It returns ErrNotReady, or ErrInvalid if the server owns no keys in that range. If
// some comparisons fail, Repair finishes the others and then returns the errors.
func (p *Process) Repair(ctx context.Context, within ring.Arc, report func(Repaired)) error {
	if p.owner == nil {
		return ErrNotReady
	}
	return p.owner.Repair(ctx, within, report)
}

// Recover forces the server's unavailable keys (NodeStatus.Closed) in the given key range back into service. It
// abandons the replicas that do not respond, and continues with the newest surviving records. Data that only the
// abandoned replicas have is lost, and so are writes that they acknowledge if they are still running behind a
// partition.
//
// Recover returns ErrNotReady, ErrInvalid if no keys in the given range are unavailable, or the errors of ranges that
// stay unavailable because no surviving replica has their data.
func (p *Process) Recover(ctx context.Context, within ring.Arc) error {
	if p.owner == nil {
		return ErrNotReady
	}
	return p.owner.Recover(ctx, within)
}

// RepairStatus returns the repair progress of the key ranges that the server owns.
func (p *Process) RepairStatus() RepairStatus {
	if p.owner == nil {
		return RepairStatus{}
	}
	return p.owner.RepairStatus()
}
