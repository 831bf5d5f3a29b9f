package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

const (
	// backupPatience is how long a backup waits for the server to catch up.
	backupPatience = time.Minute
	// brokenPatience applies instead if the server is not in the ring or lacks a quorum, which may not change soon.
	brokenPatience = 10 * time.Second
)

// backup implements AdminService.Backup.
func (a *admin) backup(ctx context.Context, to string) error {
	if err := a.fence.Err(); err != nil { // a ring that starts from the backup would serve the partial data
		return err
	}
	patience := backupPatience
	if !a.core.Ready() || len(unavailableRanges(a.core.Status())) > 0 {
		patience = brokenPatience
	}
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	discard := func() error { return os.RemoveAll(to) }
	waiting := a.forced.offlineStatus().Waiting // before the copy, which a later replay would miss
	if err := a.core.Backup(ctx, patience, func() error { return a.data.backup(ctx, to) }, discard); err != nil {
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

// linked implements node.Legacy.Linked for a ring that places keys by slot. Transactions link the keys of a hash tag
// and its journal, and a large collection links its head and its pages.
//
// The blocks of a large value and the pages of a scattered collection are spread over all key ranges, so the newest
// version of each record gives them the best chance of being complete.
func linked(r *node.Record) bool {
	if r.Manifest || collection.Scattered(r) {
		return false
	}
	_, head := r.Pages()
	kind := keyspace.KindOf(r.Key)
	tagged := len(ring.Tag(r.Key)) < len(r.Key)
	return head || tagged && (kind == keyspace.User || kind == keyspace.Page || kind == keyspace.Journal)
}

// recallBackup tells the Joiner what the store, which is a copy, knows about the ring that it was copied from.
func (m *member) recallBackup(records *store.Pebble) (err error) {
	m.legacy.WasAt = records.WasAt(m.data.dir.Identity())
	incomplete := isIncomplete(m.data.dir.RecordsPath())
	if incomplete && m.legacy.WasAt == "" { // a salvage keeps no promises
		m.legacy.WasAt = m.formerAddr()
	}
	if incomplete && records.Stats().Records > 0 {
		m.legacy.Rejoining = m.setSalvagedAside
	}
	if m.data.dir.Placement() != ring.BySlot { // no other placement keeps linked records in one key range
		return nil
	}
	m.legacy.Linked, m.legacy.Confirmed = linked, records.Confirmed()
	m.legacy.Merged = func(arcs []ring.Arc) {
		if incomplete && len(m.data.peers()) == 0 { // nothing was merged, and reportIncomplete logs the loss
			return
		}
		m.log.Warn().Int("ranges", len(arcs)).Msg(`some key ranges were merged from several backups, because the server that owned them has no usable, ` +
			`up-to-date backup; when the ring is up, run "chord doctor --collections" to find corrupt Redis collections`)
	}
	m.legacy.Followed, err = records.Followed()
	return err
}
