package store

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Followed returns the key ranges in which this store was in sync with the range's owner at the time when the store was
// copied. Each range comes with that owner's ballot. Use Followed on a copied store, such as a restored backup. For any
// other store, it returns nothing.
//
// During a restore, other servers may discard their own records in favor of this store's records in the returned
// ranges. Followed therefore verifies every record, and omits any range that contains a corrupt record.
func (p *Pebble) Followed() ([]kv.OwnedRange, error) {
	if p.Birth() != 0 {
		return nil, nil
	}
	ranges := p.inSync()
	for _, r := range ranges {
		if err := p.verify(r.Arc); err != nil {
			return nil, err
		}
	}
	lost := p.Lost()
	return slices.DeleteFunc(ranges, func(r kv.OwnedRange) bool {
		return slices.ContainsFunc(lost, func(a ring.Arc) bool { return len(a.Overlap(r.Arc)) > 0 })
	}), nil
}

// ConfirmBackup records that a majority confirmed the server's ownership of its key ranges while [Dir.Backup] wrote the
// backup at path.
func ConfirmBackup(path string) error {
	if err := replaceFile(filepath.Join(path, recordsName, confirmedName), nil); err != nil {
		return fmt.Errorf("back up into %s: %w", path, err)
	}
	return nil
}

// Confirmed reports whether the store comes from a backup that was passed to [ConfirmBackup]. It reports false once
// SetBirth has deleted the backup's election state.
func (p *Pebble) Confirmed() bool {
	_, err := p.fs.Stat(p.fs.PathJoin(p.dir, confirmedName))
	return err == nil
}

// inSync omits ranges with a newer promise, because an election may have replaced some of their records.
func (p *Pebble) inSync() (ranges []kv.OwnedRange) {
	p.promises.mu.Lock()
	defer p.promises.mu.Unlock()
	for through, row := range p.promises.rows {
		if d, err := decodePromise(appendPromiseKey(nil, through), row); err == nil && !d.Filled.IsZero() && d.Filled == d.Promised {
			ranges = append(ranges, kv.OwnedRange{By: d.Filled, Arc: d.Arc})
		}
	}
	slices.SortFunc(ranges, func(a, b kv.OwnedRange) int { return a.Arc.Through.Compare(b.Arc.Through) })
	return ranges
}

// verify lists the records of a key range, which adds the corrupt ones to Lost.
func (p *Pebble) verify(arc ring.Arc) error {
	const page = 1024
	for from := (kv.Cursor{}); ; {
		entries, err := p.List(arc, from, page)
		if err != nil || len(entries) < page {
			return err
		}
		from = kv.Cursor{Place: entries[page-1].Place, Key: entries[page-1].Key}
	}
}
