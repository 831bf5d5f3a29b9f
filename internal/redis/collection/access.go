package collection

import (
	"bytes"
	"errors"

	"github.com/chordkv/chord/node"
)

// ReadPage reads a page for a client that may read only some keys. A page has the permissions of its collection's
// current key. A page that the client may not read is reported as absent, which reveals nothing, and is also what a
// reader expects if the collection has just been renamed or deleted. After ErrStale, the client should retry.
func ReadPage(ring Ring, pageKey []byte, mayRead func(key []byte) bool) (node.Result, error) {
	a := ring([]node.Op{{Kind: node.OpGet, Key: pageKey}})[0]
	if a.Err != nil {
		return node.Result{}, a.Err
	}
	absent := node.Result{Owner: a.Result.Owner, Arc: a.Result.Arc}
	generation, named, body, ok := decodeStored(a.Result.Value)
	id, isPage := OfPage(pageKey)
	isMarker := bytes.HasSuffix(pageKey, id[:]) // it can list other keys, and no reader needs it
	if !a.Result.Found || !ok || !isPage || isMarker {
		return absent, nil
	}
	key, err := CurrentKey(ring, pageKey, named)
	switch { // the error itself may name a key that the client may not read
	case errors.Is(err, node.ErrCorrupt):
		return absent, errCorrupt
	case err != nil:
		return absent, ErrStale
	case !mayRead(key):
		return absent, nil
	}
	r := a.Result
	r.Value = (&pages{key: key}).encodeStored(generation, body) // without the name that it had before a rename
	r.Size = len(r.Value)
	return r, nil
}
