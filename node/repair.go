package node

import (
	"context"

	"github.com/chordkv/chord/ring"
)

// Repair immediately synchronizes the replicas of the key ranges that the server owns, limited to within. It calls
// report for each replica that it compares. It returns ErrNotReady, ErrInvalid if the server owns nothing in within, or
// the errors of failed comparisons once all others have finished.
func (p *Process) Repair(ctx context.Context, within ring.Arc, report func(Repaired)) error {
	if p.owner == nil {
		return ErrNotReady
	}
	return p.owner.Repair(ctx, within, report)
}

// Recover forces the server's unavailable key ranges (NodeStatus.Closed) back into service, limited to within. It
// abandons the replicas that do not respond, and continues with the newest surviving records. Data that only the
// abandoned replicas have is lost, and so are writes that they acknowledge if they are still running behind a
// partition.
//
// Recover returns ErrNotReady, ErrInvalid if nothing in within is unavailable, or the errors of ranges that stay
// unavailable because no surviving replica has their data.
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
