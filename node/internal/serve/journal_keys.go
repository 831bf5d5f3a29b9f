package serve

import (
	"context"
	"errors"
	"fmt"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// errSegmentsUnreadable makes a reader use other replicas, or try again.
var errSegmentsUnreadable = fmt.Errorf("%w: this replica has only a part of the journal of a transaction", kv.ErrNotReady)

// journalKeys passes to visit the keys that a journal in the local store gives a value. It may omit those that have
// reached the store by the time it returns.
//
// A corrupt journal is not an error. No owner can apply it, and the operations on its tag report that, so it need not
// keep readers from listing other tags.
func (s *Server) journalKeys(ctx, patience context.Context, at kv.Cursor, visit func(kv.Cursor)) error {
	journal, _, err := s.replica.Store.GetAt(at.Place, at.Key)
	var unfinished error
	if err == nil && stagedSegments(&journal) > 0 {
		// Decoding up to maxJournalBytes for every page is slow, so the owner first gets a chance to complete the journal.
		unfinished = s.finishWithin(patience, at.Key)
		journal, _, err = s.replica.Store.GetAt(at.Place, at.Key)
	}
	if err != nil || !journal.Exists() {
		return err
	}
	switch segments := stagedSegments(&journal); {
	case segments > 0:
		err = s.stagedKeys(ctx, at.Key, segments, visit)
		if errors.Is(err, errSegmentsUnreadable) && errors.Is(unfinished, kv.ErrCorrupt) {
			return nil
		}
		return err
	case journal.Flags != redo.JournalFlags:
		_, parts, _ := decodeFormat7(journal.Value)
		for i := range parts {
			if part := &parts[i]; !part.Reads() && part.Kind != kv.OpDelete {
				visit(kv.Cursor{Place: ring.BySlot.Of(part.Key), Key: part.Key})
			}
		}
	case len(journal.Value) > 0 && journal.Value[0] == journalInline:
		new(keyDecoder).decode(journal.Value[1:], visit)
	}
	return nil
}

// stagedSegments returns the number of segments that must be applied, which is 0 unless the journal is staged.
func stagedSegments(journal *kv.Record) int {
	kind, segments, err := decodeHeader(journal.Value)
	if err != nil || journal.Flags != redo.JournalFlags || kind != journalStaged {
		return 0
	}
	return segments
}

// stagedKeys is journalKeys for a staged journal. It reads one segment at a time, to limit its memory.
func (s *Server) stagedKeys(ctx context.Context, journal []byte, segments int, visit func(kv.Cursor)) error {
	var d keyDecoder
	for i := range segments {
		if err := ctx.Err(); err != nil {
			return err
		}
		key := segmentKey(journal, i)
		segment, _, err := s.replica.Store.GetAt(ring.BySlot.Of(key), key)
		switch {
		case err != nil:
			return err
		case len(segment.Value) == 0:
			return errSegmentsUnreadable
		case i == 0:
			segment.Value = segment.Value[1:] // journalInline
		}
		d.decode(segment.Value, visit)
	}
	if d.rest != "" {
		return errSegmentsUnreadable
	}
	return nil
}

// keyDecoder decodes the records of a journal from pieces that may end anywhere.
type keyDecoder struct {
	previous kv.Record
	rest     string // the start of a record that continues in the next piece
}

// decode passes to visit the keys of the records that end in a piece, except for tombstones.
func (d *keyDecoder) decode(piece []byte, visit func(kv.Cursor)) {
	d.rest += string(piece)
	for d.rest != "" {
		in := fieldReader{rest: d.rest}
		r, ok := decodeRecord(&in, &d.previous)
		if !ok {
			return
		}
		d.previous, d.rest = r, in.rest
		if !r.Tombstone {
			visit(kv.Cursor{Place: r.Place, Key: r.Key})
		}
	}
}
