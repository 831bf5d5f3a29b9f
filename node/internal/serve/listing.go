package serve

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Scans, flushes and prefix watches get the names of keys from the replicas, and then read or delete each key at its
// owner. A list may therefore contain keys that do not exist, but it must not lack a key that does. A scan skips
// the read only where the replicas have voted for a key (replica/listvotes.go), which they never do beside a journal.
//
// A transaction takes effect with its journal, so after a crash or a restore a key can exist in a journal alone. A
// replica therefore lists the keys in its journals together with those in its store (mutant.JournalUnlisted). The
// reader's first operation on the hash tag then makes the owner complete the journal, as every operation does.
//
// A listing cannot simply wait until the journal is gone. A busy tag always has a journal, a script that calls KEYS
// would wait for its own turn, and a journal that a full store cannot apply would block the flush that frees space.

// ListKept implements Process.ListKept.
func (s *Server) ListKept(ctx context.Context, arc ring.Arc, from kv.Cursor, limit int) (kv.Listing, error) {
	reads, page := s.replica.GuardReads(), s.beginPage(arc, from, limit)
	l, err := s.owner.ListKept(ctx, arc, from, limit)
	if err != nil || l.Deed.Filled.IsZero() {
		return l, err
	}
	page.entries = l.Entries
	if err := s.addJournaled(ctx, &page); err != nil {
		return kv.Listing{}, err
	}
	l.Entries = page.entries
	if s.replica.Promises.At(arc.After.Next()).Promised != l.Deed.Promised {
		l.Deed.Filled = kv.Ballot{} // an election may have moved a journal away before it was read
	}
	if (page.damaged || !reads.Intact(l.Deed.Arc)) && !mutant.DamagedListed.On() {
		l.Deed.Filled = kv.Ballot{}
	}
	return l, nil
}

// keyPage holds the arguments and the result of a call of Store.List.
type keyPage struct {
	arc     ring.Arc
	from    kv.Cursor
	limit   int
	entries []kv.Entry

	journal kv.Entry // of the cursor's hash tag, before the entries were read
	damaged bool     // the store may have lost a journal whose keys belong on the page
}

// beginPage must be called before the entries of a page are read.
func (s *Server) beginPage(arc ring.Arc, from kv.Cursor, limit int) keyPage {
	p := keyPage{arc: arc, from: from, limit: limit}
	if key := kv.JournalOf(from.Key); key != nil {
		p.journal = kv.Entry{Place: ring.BySlot.Of(key), Key: key}
		p.journal.Version, _ = s.replica.Store.VersionAt(p.journal.Place, key) // without it, the page is read twice
	}
	return p
}

// journalsUnchanged reports whether the journals of a page are known to be as beginPage found them. That is the case
// for nearly all pages of a single-shard database without concurrent transactions.
func (s *Server) journalsUnchanged(p *keyPage, journals []kv.Entry) bool {
	if len(journals) != 1 || !bytes.Equal(journals[0].Key, p.journal.Key) || p.journal.Version.IsZero() {
		return false
	}
	version, err := s.replica.Store.VersionAt(p.journal.Place, p.journal.Key)
	return err == nil && version == p.journal.Version
}

// add lists a key as existing, if it belongs on the page. A full page then leaves its last key to the next page.
func (p *keyPage) add(e kv.Entry) {
	if !p.arc.Contains(e.Place) || (len(p.from.Key) > 0 && p.compare(e, p.from) <= 0) {
		return
	}
	i, found := slices.BinarySearchFunc(p.entries, e.Cursor(), p.compare)
	switch {
	case found && p.entries[i].Tombstone:
		p.entries[i] = e
	case !found && i < p.limit:
		p.entries = slices.Insert(p.entries[:min(len(p.entries), p.limit-1)], i, e)
	}
}

// compare orders keys as Store.List does.
func (p *keyPage) compare(e kv.Entry, c kv.Cursor) int {
	first := p.arc.After.Next()
	return cmp.Or(ring.Distance(first, e.Place).Compare(ring.Distance(first, c.Place)), bytes.Compare(e.Key, c.Key))
}

// addJournaled adds the keys that the local journals write to a page of the local store.
func (s *Server) addJournaled(ctx context.Context, p *keyPage) error {
	if s.Placement() != ring.BySlot || mutant.JournalUnlisted.On() {
		return nil
	}
	p.from.Place = ring.BySlot.Of(p.from.Key)
	journals, err := s.journalsOf(p)
	if err != nil || len(journals) == 0 {
		return err
	}
	// All staged journals share this time, which must stay well below the timeout of the reader's RPC.
	patience, cancel := s.Runtime.WithTimeout(ctx, s.Config.ReplicaTimeout/4)
	defer cancel()
	for _, journal := range journals {
		if journal.Tombstone {
			continue
		}
		add := func(key kv.Cursor) { p.add(kv.Entry{Place: key.Place, Key: key.Key, Version: journal.Version}) }
		if err := s.journalKeys(ctx, patience, journal.Cursor(), add); err != nil {
			return err
		}
	}
	// If a journal was completed after the page had been read, its keys were found in neither. The store has them now
	// (mutant.ListedOnce).
	if s.journalsUnchanged(p, journals) || mutant.ListedOnce.On() {
		return nil
	}
	again, err := s.replica.Store.List(p.arc, p.from, p.limit)
	for i, e := range again {
		listed := i < len(p.entries) && !p.entries[i].Tombstone && bytes.Equal(p.entries[i].Key, e.Key)
		if !e.Tombstone && !listed {
			p.add(e)
		}
	}
	return err
}

// journalsOf returns the journals, including deleted ones, of the hash tags whose keys can belong on a page. A journal
// has a random position among the keys of its tag, so those of the first and the last tag may be on other pages.
func (s *Server) journalsOf(p *keyPage) (journals []kv.Entry, err error) {
	for _, e := range p.entries {
		if kv.IsJournal(e.Key) && bytes.Equal(e.Key, kv.JournalOf(e.Key)) { // and is not a segment
			journals = append(journals, e)
		}
	}
	first, last := p.from, kv.Cursor{Place: p.arc.Through}
	if len(first.Key) == 0 {
		first = kv.Cursor{Place: p.arc.After}
	}
	if n := len(p.entries); n > 0 && n == p.limit {
		last = p.entries[n-1].Cursor()
	}
	for _, edge := range []kv.Cursor{first, last} {
		tag, err := s.tagAt(edge)
		if err != nil {
			return nil, err
		}
		// Unlike kv.JournalOf, this also covers the key "t", which is stored among the keys with the tag {t}.
		key := []byte(keyspace.JournalPrefix + "{" + string(tag) + "}")
		if tag == nil || slices.ContainsFunc(journals, func(e kv.Entry) bool { return bytes.Equal(e.Key, key) }) {
			continue
		}
		place := ring.BySlot.Of(key)
		version, err := s.replica.Store.VersionAt(place, key)
		if err != nil {
			return nil, err
		}
		// Under another ballot, the journal has no owner. Reads of its tag then fail, and the other keys can be listed.
		if promises := &s.replica.Promises; s.replica.DamagedAt(place) && promises.At(place).Filled == promises.At(p.arc.After.Next()).Filled {
			p.damaged = true
		}
		if !version.IsZero() && bytes.Equal(key, kv.JournalOf(key)) {
			journals = append(journals, kv.Entry{Place: place, Key: key, Version: version})
		}
	}
	return journals, nil
}

// tagAt returns the hash tag whose keys the edge of a page may divide, or nil. The edge need not have a key, because
// the cursor of a Redis SCAN is only a position.
func (s *Server) tagAt(edge kv.Cursor) ([]byte, error) {
	if edge.Key != nil {
		return ring.Tag(edge.Key), nil
	}
	at := edge.Place
	tagRange := env.TagRange(at)
	// Most edges are the boundary of a tag or the position of an owner, and no transaction crosses those.
	if at == tagRange.After || at == tagRange.Through || at == s.replica.Promises.At(at).Settled.Owner {
		return nil, nil
	}
	entries, err := s.replica.Store.List(tagRange, kv.Cursor{}, 1)
	if len(entries) == 0 {
		return nil, err
	}
	return ring.Tag(entries[0].Key), nil
}
