package store

import (
	"bytes"
	"context"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/chordkv/chord/node/store/internal/pebblefile"
)

// Pebble ingests a table above all data in the table's span. A few live writes would therefore keep every table of a
// copy in level 0, from where compactions would rewrite it several times. Instead, the table includes the few records
// that its span already has, and replaces the span. Pebble calls that an excise, and puts such a table into the last
// level.
const (
	// maxKeptBytes limits the existing records that a table includes.
	maxKeptBytes = 1 << 20
	// An excise cancels the compactions that overlap it. From this number of sublevels in level 0, they have priority.
	maxSublevels = 12
)

type rawRecord struct{ diskKey, raw []byte }

// readRaw returns the contents of a span. It reports false if they exceed a size, or cannot be read.
func readRaw(from pebble.Reader, within pebblefile.KeySpan, maxBytes int) (records []rawRecord, ok bool) {
	it, err := from.NewIter(&pebble.IterOptions{LowerBound: within.Start, UpperBound: within.End})
	if err != nil {
		return nil, false
	}
	for more := it.First(); more && err == nil && maxBytes >= 0; more = it.Next() {
		var raw []byte
		raw, err = it.ValueAndErr()
		records = append(records, rawRecord{bytes.Clone(it.Key()), bytes.Clone(raw)})
		maxBytes -= len(it.Key()) + len(raw)
	}
	if err = errors.Join(err, it.Close()); err != nil || maxBytes < 0 {
		return nil, false
	}
	return records, true
}

// planExcise reports whether a table should replace a fenced span. If so, it returns the span's records.
func (p *Pebble) planExcise(within pebblefile.KeySpan) (kept []rawRecord, ok bool) {
	if p.db.Metrics().Levels[0].Sublevels >= maxSublevels || len(p.lost.all()) > 0 {
		return nil, false
	}
	return readRaw(p.db, within, maxKeptBytes)
}

// ingestReplacing ingests tables that contain all records of a span. An excise also removes the span from Pebble's
// snapshots, so each open Snapshot first copies what it sees there. If one cannot, the span is not excised.
func (p *Pebble) ingestReplacing(paths []string, within pebblefile.KeySpan) error {
	p.snapshots.mu.Lock()
	defer p.snapshots.mu.Unlock()
	for _, s := range p.snapshots.open {
		if ok := s.preserve(within); !ok {
			return p.db.Ingest(context.Background(), paths)
		}
	}
	_, err := p.db.IngestAndExcise(context.Background(), paths, nil, nil, pebble.KeyRange{Start: within.Start, End: within.End})
	return err
}
