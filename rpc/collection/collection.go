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

// Collection is an open hash, list, set or sorted set. It loads pages on demand, so check its Err method before using
// a result.
type Collection = collection.Collection

// ID identifies a paged collection.
type ID = collection.ID

// Ring executes operations on keys and returns one answer for each. A collection reads and writes its pages with it.
type Ring = collection.Ring

// Sizes holds the size limits of a collection, in bytes.
type Sizes = collection.Sizes

// Append encodes items as a small collection and appends the encoding to dst, which must be empty.
func Append(dst []byte, items [][]byte) []byte { return collection.Append(dst, items) }

// Parse decodes a small collection. The items alias value. It reports false if value is not a small collection.
func Parse(value []byte) (items [][]byte, ok bool) { return collection.Parse(value) }

// AppendScore encodes the score of a sorted set member and appends it to dst.
func AppendScore(dst []byte, score float64) []byte { return collection.AppendScore(dst, score) }

// Score decodes a score that [AppendScore] encoded. It reports false if item is not a score.
func Score(item []byte) (score float64, ok bool) { return collection.Score(item) }

// Large reports whether a collection is stored in pages under other keys. value is the value at the collection's key.
func Large(value []byte) bool { return collection.Large(value) }

// Of returns a new collection that takes ownership of items. Except in a list, element names must be unique. The
// members of a sorted set must be in order.
func Of(form node.Form, key []byte, items [][]byte, ring Ring, sizes Sizes) *Collection {
	return collection.Of(form, key, items, ring, sizes)
}

// Open returns the collection that value encodes, or an empty one if there is no value. It reports false if value is
// not a valid collection.
func Open(form node.Form, key, value []byte, ring Ring, sizes Sizes) (*Collection, bool) {
	return collection.Open(form, key, value, ring, sizes)
}

// Free deletes the pages of a large collection after its key has been overwritten or deleted. value is the value that
// the key had before.
func Free(key, value []byte, ring Ring) error { return collection.Free(key, value, ring) }

// Spread prepares a put of a whole collection. The argument most is the ring's value size limit in bytes. If the
// collection is large, Spread writes its pages and returns a put of a value that refers to them. It returns other
// operations unchanged.
func Spread(ring Ring, op node.Op, most int) (node.Op, error) {
	return collection.Spread(ring, op, most)
}

// Whole loads all items of a large collection, given the result r of a get of its key. It returns r with the items as
// its value, encoded like a small collection. It starts again if the collection changes meanwhile. It returns other
// results unchanged.
func Whole(ring Ring, key []byte, r node.Result) (node.Result, error) {
	return collection.Whole(ring, key, r)
}

// OfPage returns the ID of the collection that owns the page stored at key. It reports false if key is not a page key.
func OfPage(key []byte) (id ID, ok bool) { return collection.OfPage(key) }

// OfValue returns the ID of a large collection, given the value at the collection's key. It reports false if value does
// not refer to pages.
func OfValue(value []byte) (id ID, ok bool) { return collection.OfValue(value) }

// UserKey returns the user's key for the collection that owns a page, given the value of the page.
func UserKey(value []byte) (key []byte, ok bool) { return collection.UserKey(value) }

// SizesFor returns the limits for a ring with the given value size limit in bytes.
func SizesFor(most int) Sizes { return collection.SizesFor(most) }
