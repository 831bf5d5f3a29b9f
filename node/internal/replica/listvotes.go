package replica

import (
	"bytes"
	"context"
	"slices"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A listing can serve as a near read of all its keys. The replica sets Entry.Vote only where it would have voted for the
// listed version (nearread.go). If a quorum does so under one ballot, that version was the key's committed state at
// some time during the listing, for the reasons in serve/near.go. An entry without a vote proves nothing, and the scan
// reads its key. Equal versions alone are not enough: the record may be unsynced or expired, a journal may have
// deleted it, or the replica set may be changing.
//
// A near read looks for the journal of a key's tag before and after it reads the key. A listing can do that for the tag
// of its cursor, which covers nearly all pages of a single-shard database. It learns the other tags only from the page,
// so it reads a page with such tags twice. It votes for a key that had the same version both times, if the journal was
// absent at some moment in between. A near read at that moment would have cast the same vote.
//
//   - The journals of the first and the last tag may be on other pages, so they are looked up between the two reads.
//   - Any other tag lies wholly on the page, with its journal. A page need not be a snapshot, but it is read in ring
//     order. If the journal follows the key, the first read sees it at such a moment. Otherwise the second read does.

// ListWithVotes is like List, and sets Entry.Vote if ctx asks for that; see census.WithVotes. The key range of the
// promise must begin where arc does. The caller must delay new promises meanwhile, and check for damage afterward.
func (r *Replica) ListWithVotes(ctx context.Context, promise *kv.Promise, arc ring.Arc, from kv.Cursor, limit int) ([]kv.Entry, error) {
	wanted, asked := census.VotesOf(ctx)
	if !asked || limit == 0 || !mayVote(promise) {
		return r.List(ctx, arc, from, limit)
	}
	cursorGuard := r.guardRead(promise.Arc.Through, from.Key)
	entries, err := r.List(ctx, arc, from, limit)
	if err != nil {
		return nil, err
	}
	cursorTag, cursorMidTxn := r.txnTag(from.Key), r.midTxn(cursorGuard)

	page := entries
	if end := slices.IndexFunc(page, func(e kv.Entry) bool { return !promise.Arc.Contains(e.Place) }); end >= 0 {
		page = page[:end]
	}
	var unguarded []*kv.Entry
	for i := range page {
		e := &page[i]
		live := !e.Tombstone && r.unexpired(&kv.Record{Expires: e.Expires})
		if !live || !wanted.Selects(e.Key) || !r.Durable(e.Place, e.Version) {
			continue
		}
		switch tag := r.txnTag(e.Key); {
		case tag == nil:
			e.Vote = true
		case bytes.Equal(tag, cursorTag):
			e.Vote = !cursorMidTxn
		default:
			unguarded = append(unguarded, e)
		}
	}
	if len(unguarded) == 0 {
		return entries, nil
	}

	journaled := r.edgeJournals(page, unguarded)
	again, err := r.List(ctx, arc, from, limit)
	if err != nil {
		return nil, err
	}
	noteJournals(journaled, page)
	noteJournals(journaled, again)
	versions := make(map[ring.ID]kv.Version, len(again))
	for i := range again {
		versions[again[i].Place] = again[i].Version
	}
	for _, e := range unguarded {
		e.Vote = versions[e.Place] == e.Version && !journaled[string(ring.Tag(e.Key))]
	}
	return entries, nil
}

// txnTag returns the hash tag of a key, or nil if the key cannot be part of a transaction.
func (r *Replica) txnTag(key []byte) []byte {
	if tag := ring.Tag(key); len(tag) < len(key) && r.Placement() == ring.BySlot {
		return tag
	}
	return nil
}

// edgeJournals looks up the journals of those entries whose tags may extend beyond their page. It reports for each of
// those tags whether it may have a journal.
func (r *Replica) edgeJournals(page []kv.Entry, entries []*kv.Entry) map[string]bool {
	journaled := make(map[string]bool)
	for _, e := range entries {
		if !env.SameTag(e.Place, page[0].Place) && !env.SameTag(e.Place, page[len(page)-1].Place) {
			continue
		}
		tag := ring.Tag(e.Key)
		if _, known := journaled[string(tag)]; !known {
			journaled[string(tag)] = r.guardRead(e.Place, e.Key).before
		}
	}
	return journaled
}

// noteJournals adds the tags that have a journal, or a segment of one, on a page.
func noteJournals(journaled map[string]bool, page []kv.Entry) {
	for i := range page {
		if e := &page[i]; !e.Tombstone && kv.IsJournal(e.Key) {
			journaled[string(ring.Tag(e.Key))] = true
		}
	}
}
