package datadir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

const identityCheckInterval = 2 * time.Second

func (d *Dir) identityPath() string { return filepath.Join(d.path, "chord.json") }

func isDeleted(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// WatchIdentity rewrites a deleted chord.json from memory, because the server could not restart without that file.
func (d *Dir) WatchIdentity(ctx context.Context) {
	ticker := time.NewTicker(identityCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		err := d.rewriteDeletedIdentity()
		d.identityDeleted.Store(err != nil)
		if err != nil {
			d.throttle.Do("identity", func() { d.log.Error().Err(err).Msg("cannot replace the deleted identity file; retrying") })
		}
	}
}

func (d *Dir) rewriteDeletedIdentity() error {
	// Without its store, the server is about to exit, and an operator may be emptying the directory.
	if !isDeleted(d.identityPath()) || isDeleted(d.dir.RecordsPath()) {
		return nil
	}
	if err := d.dir.Touch(time.Now(), node.Contact{}); err != nil {
		return err
	}
	d.log.Error().Str("file", d.identityPath()).
		Msg("another program has deleted the identity file; it was rewritten from memory; keep cleanup jobs away from the data directory")
	return nil
}

// DeletedFiles returns a trouble if the server lacks files that its next start needs.
func (d *Dir) DeletedFiles(records contract.DiskStore) []*chordv1.Trouble {
	paths := records.DeletedTables()
	if d.identityDeleted.Load() {
		paths = append(paths, d.identityPath())
	}
	if len(paths) == 0 {
		return nil
	}
	now := time.Now().UnixMilli()
	return []*chordv1.Trouble{{Kind: doctor.DeletedTrouble, Text: paths[0], Count: uint32(len(paths)), FirstMs: now, LastMs: now}}
}
