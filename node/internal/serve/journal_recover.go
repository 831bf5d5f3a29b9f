package serve

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/kv"
)

// recoverJournal completes the transaction in the tag's journal, which is committed, and deletes the journal. An
// earlier owner or a failed turn has left it. The journal's records have their final versions, so writing them again is
// harmless.
func (t *turn) recoverJournal() error {
	if t.journal.Flags != redo.JournalFlags {
		return t.recoverFormat7()
	}
	encoded := t.journal.Value
	kind, segments, err := decodeHeader(encoded)
	if err != nil {
		return err
	}
	if kind == journalDiscarded {
		return t.discard(segments, t.journal.Receipts)
	}
	if kind == journalStaged {
		encoded, err = t.readSegments(segments)
		if err == errSegmentGivenUp { // The transaction is lost with it, and must not block the tag forever.
			return t.discard(segments, t.journal.Receipts)
		}
		if err != nil {
			return err
		}
	}
	records, err := decodeRecords(encoded)
	if err != nil {
		return err
	}
	if err := t.replay(records); err != nil {
		return err
	}
	return t.discard(segments, t.journal.Receipts)
}

// replay commits the records of a recovered journal. They may use the reserve of a full store, because the journal
// blocks its tag, deletes included, until it is finished.
func (t *turn) replay(records []kv.Record) error {
	s := t.server
	for i := range records {
		if err := t.reach(records[i].Place); err != nil {
			return err
		}
	}
	s.replica.Remember(records)
	err := t.commitRecords(records, func(c *commit) {
		c.reserve, c.uncertain = true, true
		for i := range c.records {
			r := &c.records[i]
			stored, _, err := s.replica.Store.GetAt(r.Place, r.Key)
			if err == nil && r.Version.Newer(stored.Version) {
				c.noteGone(&stored, r)
			}
		}
	})
	if err == nil {
		s.noteLogs(records)
	}
	return err
}

// finish makes the owner of a journal's tag, which may be another server, complete the journal. A read of any key with
// that tag does so.
func (s *Server) finish(journal []byte) error {
	ctx, cancel := s.Runtime.WithTimeout(s.Context, time.Minute)
	defer cancel()
	_, err := s.do(ctx, kv.Op{Kind: kv.OpGet, Key: keyspace.TagOfJournal(journal), Bare: true, Peek: true}, false)
	return err
}

// finishWithin is like finish, but stops waiting when ctx ends. The owner continues regardless.
func (s *Server) finishWithin(ctx context.Context, journal []byte) error {
	var err error
	ended := s.Runtime.Await(ctx, func(wake func()) {
		s.Runtime.Go(func() {
			err = s.finish(journal)
			wake()
		})
	})
	if ended != nil {
		return ended
	}
	return err
}
