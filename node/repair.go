package node

import (
	"context"

	"github.com/chordkv/chord/ring"
)

// Repair immediately synchronizes the replicas of the given key range. It covers only the keys that this server owns.
// Repair calls the report function once for each replica that it compares. If some comparisons fail, Repair finishes
// the remaining comparisons and then returns the errors.
//
// Repair returns ErrInvalid if the server owns no part of the range. It can also return ErrNotReady.
func (p *Process) Repair(ctx context.Context, within ring.Arc, report func(Repaired)) error {
	if p.owner == nil {
		return ErrNotReady
	}
	return p.owner.Repair(ctx, within, report)
}

// Recover forces unavailable keys back into service, at the risk of losing data. It applies to those parts of the given
// key range that this server reports as unavailable; see NodeStatus.Closed.
//
// Recover abandons the replicas that do not respond, and continues with the newest surviving records. Data is lost if
// it is stored only on the abandoned replicas. If the abandoned replicas are still running behind a partition, the
// writes that they acknowledge are lost too.
//
// A part of the range that has no surviving replica starts empty. A part that has too few intact replicas (see
// ClosedError.Damaged) continues with the newest readable record of each key.
//
// Recover returns ErrInvalid if no keys in the given range are unavailable. It can also return ErrNotReady.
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
