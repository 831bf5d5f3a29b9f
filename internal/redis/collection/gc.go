package collection

import (
	"bytes"

	"github.com/chordkv/chord/node"
)

// This file is for a search for pages that nobody needs, because who has written them died before the head was there,
// or could not delete them all.

// ID names a collection that has pages.
type ID [node.PagedID]byte

// OfPage returns the collection of which a page has this key, and false if no page has it.
func OfPage(key []byte) (id ID, ok bool) {
	const behind = 1 + 2*len(id) // the tag
	if !bytes.HasPrefix(key, []byte(pagePrefix)) || len(key) < len(pagePrefix)+1+behind {
		return id, false
	}
	return ID(key[len(key)-2*len(id):]), true
}

// UserKey returns the key of the collection that a page is of, from the value that the page has.
func UserKey(value []byte) (key []byte, ok bool) {
	_, key, _, ok = decodeStored(value)
	return key, ok
}

// OfValue returns the collection whose head a value with a form is, and false if that is none.
func OfValue(value []byte) (id ID, ok bool) {
	if !Large(value) {
		return id, false
	}
	return ID(value[1:]), true
}
