package replica

import (
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Journaled reports whether the store has a transaction journal for key's tag. If so, the tag's keys may show a partial
// transaction.
func (r *Replica) Journaled(key []byte) bool { return r.hasJournal(r.journalOf(key)) }

// journalOf locates the journal of a key's tag. The result has no key if the key cannot be part of a transaction.
func (r *Replica) journalOf(key []byte) kv.Cursor {
	journal := kv.JournalOf(key)
	if journal == nil || r.Placement() != ring.BySlot {
		return kv.Cursor{}
	}
	return kv.Cursor{Place: ring.BySlot.Of(journal), Key: journal}
}

// hasJournal reports whether the store has a journal that journalOf has located, or cannot tell.
func (r *Replica) hasJournal(journal kv.Cursor) bool {
	if journal.Key == nil {
		return false
	}
	reads := r.GuardReads()
	found, _, err := r.Store.GetAt(journal.Place, journal.Key)
	return err != nil || found.Exists() || !reads.IntactAt(journal.Place)
}
