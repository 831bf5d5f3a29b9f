package host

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

func (c Config) identityPath() string { return filepath.Join(c.Data, "chord.json") }

func isDeleted(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// watchIdentity rewrites a deleted chord.json from memory, because the server could not restart without that file.
func (p *process) watchIdentity(ctx context.Context) {
	ticker := time.NewTicker(identityCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		err := p.rewriteDeletedIdentity()
		p.identityDeleted.Store(err != nil)
		if err != nil {
			p.logThrottle.Do("identity", func() { p.log.Error().Err(err).Msg("cannot replace the deleted identity file; retrying") })
		}
	}
}

func (p *process) rewriteDeletedIdentity() error {
	// Without its store, the server is about to exit, and an operator may be emptying the directory.
	if !isDeleted(p.cfg.identityPath()) || isDeleted(p.data.dir.RecordsPath()) {
		return nil
	}
	if err := p.data.dir.Touch(time.Now(), node.Contact{}); err != nil {
		return err
	}
	p.log.Error().Str("file", p.cfg.identityPath()).
		Msg("another program has deleted the identity file; it was rewritten from memory; keep cleanup jobs away from the data directory")
	return nil
}

// deletedFiles returns a trouble if the server lacks files that its next start needs.
func (e *env) deletedFiles(records contract.DiskStore) []*chordv1.Trouble {
	paths := records.DeletedTables()
	if e.identityDeleted.Load() {
		paths = append(paths, e.cfg.identityPath())
	}
	if len(paths) == 0 {
		return nil
	}
	now := time.Now().UnixMilli()
	return []*chordv1.Trouble{{Kind: doctor.DeletedTrouble, Text: paths[0], Count: uint32(len(paths)), FirstMs: now, LastMs: now}}
}
