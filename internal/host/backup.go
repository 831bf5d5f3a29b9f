package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

const (
	// backupPatience is how long a backup waits for the server to catch up.
	backupPatience = time.Minute
	// brokenPatience applies instead if the server is not in the ring or lacks a quorum, which may not change soon.
	brokenPatience = 10 * time.Second
)

// backup implements AdminService.Backup.
func (p *process) backup(ctx context.Context, to string) error {
	if err := p.fence.Err(); err != nil { // a ring that starts from the backup would serve the partial data
		return err
	}
	patience := backupPatience
	if !p.core.Ready() || len(unavailableRanges(p.core.Status())) > 0 {
		patience = brokenPatience
	}
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	discard := func() error { return os.RemoveAll(to) }
	waiting := p.replica.OfflineStatus().Waiting // before the copy, which a later replay would miss
	if err := p.core.Backup(ctx, patience, func() error { return p.data.Backup(to) }, discard); err != nil {
		if waiting > 0 && errors.Is(err, node.ErrNotCaughtUp) {
			err = fmt.Errorf("%w; "+lacksOfflineWrites, err, waiting)
		}
		return err
	}
	if err := store.ConfirmBackup(to); err != nil {
		return errors.Join(err, discard())
	}
	if waiting > 0 {
		return errlike.New(node.ErrNotCaughtUp, lacksOfflineWrites, waiting)
	}
	return nil
}

const lacksOfflineWrites = "the backup lacks the offline writes that wait for their replay (records: %d)"
