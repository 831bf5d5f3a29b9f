package store

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// EntryHash returns the hash that a key and its version contribute to a kv.Summary. The hash is XXH64 with seed 0. Its
// input is Version.Time and Version.Origin, as 8 big-endian bytes each, followed by the key. Replicas compare sums of
// these hashes, so the function is part of the wire protocol and must not change within a protocol version.
func EntryHash(key []byte, v kv.Version) uint64 {
	var input [96]byte
	binary.BigEndian.PutUint64(input[:], v.Time)
	binary.BigEndian.PutUint64(input[8:], v.Origin)
	if n := copy(input[versionBytes:], key); n == len(key) { // one call is faster than a Digest
		return xxhash.Sum64(input[:versionBytes+n])
	}
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(input[:versionBytes]) // a Digest's Write cannot fail
	_, _ = d.Write(key)
	return d.Sum64()
}

// span is an inclusive interval of ring positions that does not wrap around 0.
type span struct {
	first, last ring.ID
}

// spans splits a key range into one or two spans, in ring order.
func spans(arc ring.Arc) []span {
	first, last := arc.After.Next(), arc.Through
	if first.Compare(last) <= 0 {
		return []span{{first, last}}
	}
	return []span{{first, ring.ID{}.Prev()}, {ring.ID{}, last}}
}

// place is a cursor in the store's order. It points just after the given key. If key is nil, it points before all keys
// at the ring position id.
type place struct {
	id  ring.ID
	key []byte
}

// spansAfter returns the spans of a key range that remain after a cursor, and the place in the first span at which to
// start. A cursor outside the range counts as the start of the range. A reader whose range has changed may therefore
// see records twice, but never skips any.
func spansAfter(arc ring.Arc, from kv.Cursor) ([]span, place) {
	parts := spans(arc)
	if len(from.Key) == 0 {
		return parts, place{id: parts[0].first}
	}
	from.Place = placeOf(from.Place, from.Key)
	if !arc.Contains(from.Place) {
		return parts, place{id: parts[0].first}
	}
	if from.Place.Less(parts[0].first) || parts[0].last.Less(from.Place) {
		parts = parts[1:]
	}
	return parts, place{id: from.Place, key: from.Key}
}

// placeOf returns a key's ring position. A zero position means that the caller has not supplied one, and stands for the
// SHA-256 hash of the key. (A real position of zero is as unlikely as a hash collision.) Code in this module always
// supplies the position, so builds with the tag invariants panic instead.
func placeOf(at ring.ID, key []byte) ring.ID {
	if !at.IsZero() {
		return at
	}
	if invariants {
		panic(fmt.Sprintf("key %q has no ring position", key))
	}
	return ring.Hash(key)
}

// slot refers to one record in a call of Apply or Replace. It is small, so that it is fast to sort.
type slot struct {
	prefix uint64 // of the record's ring position; decides nearly every comparison
	record int
}

// id returns the ring position of the slot's record.
func (s slot) id(records []kv.Record) ring.ID {
	return placeOf(records[s.record].Place, records[s.record].Key)
}

// inOrder returns a slot for each record, sorted in the store's order. The records of one key are adjacent, with the
// newest first. The result uses the given buffer if it is large enough.
func inOrder(records []kv.Record, buffer []slot) []slot {
	slots := slices.Grow(buffer[:0], len(records))[:len(records)]
	for i := range records {
		slots[i] = slot{prefixOf(placeOf(records[i].Place, records[i].Key)), i}
	}
	if len(slots) == 1 {
		return slots
	}
	slices.SortFunc(slots, func(a, b slot) int {
		if a.prefix != b.prefix {
			return cmp.Compare(a.prefix, b.prefix)
		}
		if c := a.id(records).Compare(b.id(records)); c != 0 {
			return c
		}
		x, y := &records[a.record], &records[b.record]
		if c := bytes.Compare(x.Key, y.Key); c != 0 {
			return c
		}
		switch {
		case x.Version.Newer(y.Version):
			return -1
		case y.Version.Newer(x.Version):
			return +1
		}
		return a.record - b.record
	})
	return slots
}

// sameKey returns the number of leading slots that have the same key.
func sameKey(records []kv.Record, slots []slot) int {
	n := 1
	for n < len(slots) && slots[n].prefix == slots[0].prefix && bytes.Equal(records[slots[n].record].Key, records[slots[0].record].Key) {
		n++
	}
	return n
}

// applied implements the rule of Apply for one key. The slots select the key's records, and the single version is the
// key's stored version. applied returns the newest of those records if it is newer than the stored version, and
// otherwise nil. For each of the records, it writes the key's resulting version to versions.
func applied(records []kv.Record, same []slot, was kv.Version, versions []kv.Version) *kv.Record {
	newest := &records[same[0].record]
	if newest.Version.Newer(was) {
		was = newest.Version
	} else {
		newest = nil
	}
	for _, s := range same {
		versions[s.record] = was
	}
	return newest
}

// replaced implements the rule of Replace for one key. The slots select the key's records, and the single version is
// the key's stored version. replaced performs the compare-and-swap of each record in the caller's order, and sets done
// for each that succeeds. It returns the last successful record, or nil if there is none.
func replaced(records []kv.Record, same []slot, was kv.Version, stored []kv.Version, done []bool) (last *kv.Record) {
	slices.SortFunc(same, func(a, b slot) int { return a.record - b.record })
	for _, s := range same {
		if stored[s.record] == was {
			last, done[s.record] = &records[s.record], true
			was = last.Version
		}
	}
	return last
}
