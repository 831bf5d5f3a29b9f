package store

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/chordkv/chord/node/kv"
)

// loggedIngestion is an ingestion that only a log mentions so far.
type loggedIngestion struct {
	tables  []uint64
	excised keySpan // the key range that it clears; may be empty
}

// exciseKind is the entry of a batch that holds loggedIngestion.excised. Pebble does not export the name.
const exciseKind pebble.InternalKeyKind = 24

// decodeIngestion parses a batch in a log, and reports whether it is an ingestion.
func decodeIngestion(batch []byte) (in loggedIngestion, ok bool) {
	for reader := batchrepr.Read(batch); len(reader) > 0; ok = true {
		kind, key, value, _, err := reader.Next()
		switch {
		case err == nil && kind == pebble.InternalKeyKindIngestSST:
			number, _ := binary.Uvarint(key)
			in.tables = append(in.tables, number)
		case err == nil && kind == exciseKind:
			in.excised = keySpan{bytes.Clone(key), bytes.Clone(value)}
		default:
			return in, false
		}
	}
	return in, ok
}

// verifyIngestion checks the blocks that Pebble reads to complete an ingestion. It does that while it opens, before
// the store could remove a corrupt block, and would retry forever. The store has checked the same blocks before the
// ingestion (see probeTables), so damage that it already knew of causes no refusal.
func (f *storeFiles) verifyIngestion(in loggedIngestion) error {
	var firstKeys [][]byte
	for _, number := range in.tables {
		err := f.checkTable(tableFiles.name(number), func(table *sstable.Reader) error {
			it, err := table.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
			if err != nil {
				return err
			}
			if first := it.First(); first != nil && !in.excised.holds(first.K.UserKey) {
				firstKeys = append(firstKeys, bytes.Clone(first.K.UserKey))
			}
			return cmp.Or(it.Close(), table.ValidateBlockChecksums())
		})
		if err != nil {
			return err
		}
	}
	db, err := f.openTables()
	if err != nil {
		return err
	}
	defer db.Close()
	p := f.tableReader()
	p.db = db
	err = p.probeTables(in.excised, firstKeys...)
	switch {
	case isCorrupt(err):
		return fmt.Errorf("%w: complete an interrupted write to %s: %w", kv.ErrCorrupt, f.dir, err)
	case err != nil:
		return cmp.Or(f.findBrokenTable(), err)
	}
	return nil
}
