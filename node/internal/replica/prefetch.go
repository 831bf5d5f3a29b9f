package replica

import (
	"github.com/chordkv/chord/internal/contract/readahead"
	"github.com/chordkv/chord/internal/contract/recycle"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

var spareKeys recycle.Slices[kv.Cursor]

// Prefetch prepares for reading a batch of n keys, so that their CPU cache misses overlap. It reports whether Vote, and
// Fetch without a ballot, can read all of them without waiting for a disk. A concurrent write or eviction can make that
// answer outdated, so it suits only callers that tolerate a rare disk read. A nil key means that the caller needs
// only the version, and ignores the result.
func (r *Replica) Prefetch(n int, keyAt func(i int) (ring.ID, []byte)) (cached bool) {
	if r.Store == nil || (r.inMemory && n < 2) {
		return r.inMemory
	}
	keys := spareKeys.Get(n)
	defer spareKeys.Put(keys)
	for i := range keys {
		keys[i].Place, keys[i].Key = keyAt(i)
	}
	cached = r.Store.Prefetch(keys)
	if !cached || r.inMemory || r.Placement() != ring.BySlot {
		return cached
	}
	journals := keys[:0] // a near read of a key with a hash tag also reads the tag's journal; see midTxn
	for i := range keys {
		if journal := kv.JournalOf(keys[i].Key); journal != nil {
			journals = append(journals, kv.Cursor{Place: ring.BySlot.Of(journal), Key: journal})
		}
	}
	return r.Store.Prefetch(journals)
}

// ReadAhead prepares for reading a batch of n keys, so that their disk reads overlap. Unlike Prefetch, it may block. It
// calls keyAt only if the store has recently waited for its disk. It skips the zero position, and keys of which this
// server is not a replica.
func (r *Replica) ReadAhead(part readahead.Part, n int, keyAt func(i int) (ring.ID, []byte)) {
	if r.ahead == nil || n < readahead.MinKeys {
		return
	}
	if wanted := r.ahead.Wanted(); !wanted {
		return
	}
	var keys []kv.Cursor
	for i := range min(n, readahead.MaxKeys) {
		place, key := keyAt(i)
		if !place.IsZero() && !r.Promises.At(place).Filled.IsZero() {
			keys = append(keys, kv.Cursor{Place: place, Key: key})
		}
	}
	r.ahead.Load(keys, part)
}

// readAheadWants is ReadAhead for a Fetch. A caller that has a version of each key usually needs no records.
func (r *Replica) readAheadWants(places []ring.ID, wants []kv.Want) {
	part := readahead.Versions
	for i := range wants {
		if wants[i].Have.IsZero() {
			part = readahead.Records
		}
	}
	r.ReadAhead(part, len(wants), func(i int) (ring.ID, []byte) { return places[i], wants[i].Key })
}
