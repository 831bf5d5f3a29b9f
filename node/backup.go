package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
)

// ErrNotCaughtUp means that [Process.Backup] took its snapshot too early. The server was still catching up with the
// other replicas, and did not own all its key ranges yet. The snapshot can be restored, but the restored ring may
// contain corrupt collections and partial transactions. Take another backup when the ring is healthy.
var ErrNotCaughtUp = errors.New("the server was not up to date when the backup was taken")

// backupPoll is the time between two checks of whether a server has caught up.
const backupPoll = 50 * time.Millisecond

// Backup takes a snapshot of the store at a moment when this server owns all key ranges that the ring assigns to it. If
// every server is backed up in this way, each key range has a consistent copy in the backup of its owner.
//
// The caller supplies two callbacks. The first takes a snapshot, and the second discards it. If an owner election
// starts for one of the key ranges during the snapshot, Backup discards the snapshot and tries again. The duration
// argument limits how long Backup keeps trying. After that time, Backup keeps a snapshot anyway, and returns an error
// that wraps [ErrNotCaughtUp]. After any other error, there is no usable snapshot.
func (p *Process) Backup(ctx context.Context, patience time.Duration, take, discard func() error) error {
	if p.owner == nil {
		return ErrNotReady
	}
	waiting, cancel := p.env.Runtime.WithTimeout(ctx, patience)
	defer cancel()
	var why error
	// Bound: the loop ends when the caller's time limit has passed.
	for {
		owned, err := p.owner.CaughtUp(waiting)
		if err == nil {
			if err := take(); err != nil {
				return err
			}
			if err = p.stillOwns(owned); err == nil {
				return nil
			}
			if err := discard(); err != nil {
				return err
			}
		}
		if why == nil || waiting.Err() == nil {
			why = err
		}
		if err := p.env.Runtime.Sleep(waiting, backupPoll); err != nil {
			break
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := take(); err != nil {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNotCaughtUp, why)
}

// stillOwns returns an error if the store has promised a newer ballot in one of the ranges, or has lost records
// there. It reads the store, because the promises in memory are updated later.
func (p *Process) stillOwns(owned []OwnedRange) error {
	promises, err := p.replica.Store.Deeds()
	if err != nil {
		return err
	}
	for _, r := range owned {
		if p.replica.Damaged(r.Arc) && !mutant.DamagedBackup.On() {
			return replica.ErrDamaged
		}
		if slices.ContainsFunc(promises, func(d Promise) bool { return d.Promised != r.By && len(d.Arc.Overlap(r.Arc)) > 0 }) {
			return errlike.New(ErrSuperseded, "an election for key range %v is in progress", r.Arc)
		}
	}
	return nil
}
