package collection

import (
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
)

// This file supports the search for orphaned pages, whose writer crashed before it stored the head or failed to delete
// them.

// ID identifies a paged collection.
type ID [node.PagedID]byte

// OfPage returns the ID of the collection that owns the page stored at key. It reports false if key is not a page key.
func OfPage(key []byte) (id ID, ok bool) {
	if keyspace.KindOf(key) != keyspace.Page {
		return id, false
	}
	return ID(key[len(key)-2*len(id):]), true
}

// UserKey returns the user's key for the collection that owns a page, given the value of the page.
func UserKey(value []byte) (key []byte, ok bool) {
	_, key, _, ok = decodeStored(value)
	return key, ok
}

// OfValue returns the ID of the collection whose head is value. It reports false if value is not a head.
func OfValue(value []byte) (id ID, ok bool) {
	if !Large(value) {
		return id, false
	}
	return ID(value[1:]), true
}
