package serve

import (
	"cmp"
	"fmt"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// This file is the owner's part of a replay, in which a returning peer gives back the records that it has set aside. The
// owner offers only a read and a compare-and-set of whole records. The returning peer decides which record wins, and
// keeps the loser (package internal/setaside).
//
// Both operations run in turns, so they wait for the tag's journal, and reach watches and the change feed. Neither needs
// a receipt: once a compare-and-set has been applied, its expected version is gone.

// replayAll executes the turn's jobs, which are steps of a replay.
func (t *turn) replayAll() {
	if !t.server.Config.PeerToPeer {
		t.out.failAll(t.jobs, fmt.Errorf("%w: the owner runs without --peer-to-peer, and accepts no replay", kv.ErrInvalid))
		return
	}
	if err := t.enter(); err != nil {
		t.out.failAll(t.jobs, err)
		return
	}
	space := t.server.space(t.keyRange, kv.LevelQuorum)
	for i, j := range t.jobs {
		err := errNoRoom
		if t.neededBytes < maxBatchBytes {
			err = t.replayOne(j, space)
		}
		if err == errNoRoom {
			t.queue.putBack(t.jobs[i:])
			return
		}
		if err != nil {
			t.out.fail(j, withoutEffect(err))
		}
	}
}

func (t *turn) replayOne(j *job, space *space) error {
	step, offer, err := decodeReplay(j.Op)
	if err != nil {
		return err
	}
	c, err := t.useLatest(j)
	if err != nil {
		return err
	}
	// The peer discards its copy if it sees the same version here, so a quorum must have that version
	// (mutant.InspectUncommitted). The ballot needs no confirmation: a committed record stays, or is set aside in turn.
	if !mutant.InspectUncommitted.On() {
		if err := t.commitCell(c, kv.LevelQuorum); err != nil {
			return err
		}
	}
	if step == replayStore {
		return t.storeOffer(j, c, &offer, space)
	}
	shown := c.Record
	shown.Receipts = ""
	if step == replayInspectBare {
		shown.Value = nil
	}
	t.out.succeed(j, kv.Result{Value: encodeReplay(replayReply, shown)})
	return nil
}

// storeOffer creates the commit of a replayed record.
func (t *turn) storeOffer(j *job, c *cell, offer *forced.Offer, space *space) error {
	s, record := t.server, offer.Record
	if c.chain != nil || c.Version != offer.Replaces {
		return kv.Unmet(kv.Changed, &c.Record)
	}
	record.Place, record.Receipts = c.Place, s.inheritReceipts(&c.Record)
	write := kv.Op{Kind: kv.OpPut, Key: record.Key, Value: record.Value}
	if record.Tombstone && c.Exists() { // any other tombstone frees nothing, and must leave the reserve alone
		write.Kind = kv.OpDelete
	}
	if err := cmp.Or(space.check(&write, &c.Record), s.checkRecordSize(&record, &c.Record, 0)); err != nil {
		return err
	}
	if err := s.replica.Clock.Observe(record.Version); err != nil {
		return err
	}
	if record.Tombstone || record.Expires != 0 {
		s.owner.NoteReplayedTombstone()
	}
	c.chain = t.newCommit(func(_ *commit, out *outbox, err error) {
		if err != nil {
			out.fail(j, err)
		} else {
			out.succeed(j, kv.Result{Value: encodeReplay(replayReply, kv.Record{Key: record.Key, Version: record.Version})})
		}
		t.partDone(out)
	})
	c.chain.records = append(c.chain.records, record)
	c.chain.cells = append(c.chain.cells, c)
	c.chain.reserve = usesReserve(&write)
	c.chain.noteGone(&c.Record, &record)
	return nil
}

// keepsDeletes reports whether deleting a missing key must leave a tombstone. On a peer, the key may be on a disk that
// is away, and its replay would undo the delete (mutant.MissingUndeleted).
func (s *Server) keepsDeletes(key []byte) bool {
	return s.Config.PeerToPeer && keyspace.KindOf(key) == keyspace.User && !s.Cached(&kv.Record{Key: key}) &&
		!mutant.MissingUndeleted.On()
}

// recordsOverwrite reports whether any write that replaces a record must start a History, by which a returning peer tells
// an overwritten value from a conflict (mutant.OverwriteUnrecorded). That cannot wait for a forced election, because the
// peer may have left long before it.
//
// Blocks are left out. A client deletes them without knowing whether a manifest that is away still needs them.
func (s *Server) recordsOverwrite(latest *kv.Record) bool {
	return s.Config.PeerToPeer && latest.Exists() && keyspace.KindOf(latest.Key) == keyspace.User && !s.Cached(latest) &&
		!mutant.OverwriteUnrecorded.On()
}

// KeepsDeletes implements contract.OwnerTag.
func (v view) KeepsDeletes(key []byte) bool { return v.server.keepsDeletes(key) }

// MayBeTorn implements contract.OwnerTag. A head that this owner has written has passed the check already.
func (v view) MayBeTorn(head kv.Version) bool {
	s := v.server
	if !s.Config.PeerToPeer || v.keyRange.Gave(head) || mutant.TornUpdated.On() {
		return false
	}
	election := s.replica.Promises.At(v.queue.place).Lineage.Forced
	return election != 0 && head.Time < election+hlc.SpanOf(s.Config.MaxClockAhead)
}

// holdsReceipts reports whether a retry may still need some receipts.
func (s *Server) holdsReceipts(r kv.Receipts) bool {
	return s.inheritReceipts(&kv.Record{Receipts: r}) != ""
}
