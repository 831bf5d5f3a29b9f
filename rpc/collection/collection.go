package collection

import (
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

const (
	// Empty is the size in bytes of an encoded collection that has no items.
	Empty = collection.Empty
	// ScoreSize is the size in bytes of an encoded score.
	ScoreSize = collection.ScoreSize
)

var (
	// ErrStale means that the collection changed while its pages were being read. Read the key again.
	ErrStale = collection.ErrStale
	// ErrTooMuch means that one command would read or modify more of a large collection than the limits allow.
	ErrTooMuch = collection.ErrTooMuch
)

// Collection is a handle for reading and modifying a hash, list, set, sorted set or stream. A large collection is
// stored in parts called pages, which the handle loads on demand. Because loading can fail, call the handle's Err
// method before you use the result of any other method.
type Collection = collection.Collection

// ID identifies a large collection, which is stored in pages.
type ID = collection.ID

// Ring is the interface through which a collection reads and writes its pages. It executes operations on keys and
// returns one answer per operation.
type Ring = collection.Ring

// Sizes holds the size limits of a collection, in bytes.
type Sizes = collection.Sizes

// Append encodes items as a small collection and appends the encoding to dst, which must be empty.
func Append(dst []byte, items [][]byte) []byte { return collection.Append(dst, items) }

// Parse decodes a small collection, which is a collection that is stored in a single value. The returned items share
// memory with the argument. Parse returns false if the argument does not encode a small collection.
func Parse(value []byte) (items [][]byte, ok bool) { return collection.Parse(value) }

// AppendScore encodes the score of a sorted set member and appends it to dst.
func AppendScore(dst []byte, score float64) []byte { return collection.AppendScore(dst, score) }

// Score decodes a score that [AppendScore] encoded. It reports false if item is not a score.
func Score(item []byte) (score float64, ok bool) { return collection.Score(item) }

// Large takes the value stored at a collection's key and reports whether the collection is large. A large
// collection stores its items in pages under separate keys.
func Large(value []byte) bool { return collection.Large(value) }

// Of returns a new collection that contains the given items. The first argument selects the type: hash, list, set or
// sorted set. The collection takes ownership of the slice. The fields of a hash and the members of a set or sorted set
// must be unique. The members of a sorted set must already be ordered by score.
func Of(form node.Form, key []byte, items [][]byte, ring Ring, sizes Sizes) *Collection {
	return collection.Of(form, key, items, ring, sizes)
}

// Open returns the collection that is encoded in value. If value is empty, Open returns an empty collection. Open
// returns false if value is not a valid collection.
func Open(form node.Form, key, value []byte, ring Ring, sizes Sizes) (*Collection, bool) {
	return collection.Open(form, key, value, ring, sizes)
}

// Free deletes the pages of a large collection after the collection's key has been overwritten or deleted. The value
// argument is what the key held before it was overwritten or deleted.
func Free(key, value []byte, ring Ring) error { return collection.Free(key, value, ring) }

// Spread splits a large collection into pages. If op writes a collection that is too large for a single value, Spread
// stores the items in pages, which are records with their own keys. It then returns a new put, whose value contains
// only a reference to those pages. The caller must execute the new put instead of op. For any other operation, Spread
// returns op unchanged. The argument maxValue is the ring's value size limit in bytes.
func Spread(ring Ring, op node.Op, maxValue int) (node.Op, error) {
	return collection.Spread(ring, op, maxValue)
}

// Whole loads all items of a large collection. The argument r is the result of reading the collection's key. Whole
// returns a copy of r whose value contains all the items, which [Parse] can decode. If the collection changes while it
// is being read, Whole starts over.
//
// If r is not a large collection, Whole returns r unchanged.
func Whole(ring Ring, key []byte, r node.Result) (node.Result, error) {
	return collection.Whole(ring, key, r)
}

// OfPage takes the key of a page and returns the ID of the large collection that the page belongs to. It returns false
// if the key is not that of a page.
func OfPage(key []byte) (id ID, ok bool) { return collection.OfPage(key) }

// OfValue returns the ID of a large collection, given the value at the collection's key. It returns false if the value
// does not belong to a large collection.
func OfValue(value []byte) (id ID, ok bool) { return collection.OfValue(value) }

// UserKey takes the stored value of a page, and returns the key of the large collection that the page belongs to. A
// page is a record that holds some of a large collection's items.
func UserKey(value []byte) (key []byte, ok bool) { return collection.UserKey(value) }

// SizesFor returns the collection size limits for a ring whose value size limit is maxValue bytes.
func SizesFor(maxValue int) Sizes { return collection.SizesFor(maxValue) }
