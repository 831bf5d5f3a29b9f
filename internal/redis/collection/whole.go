package collection

import (
	"errors"
	"fmt"

	"github.com/chordkv/chord/node"
)

// maxWhole is how many bytes of elements a program reads or writes at once that wants all of a collection.
const maxWhole = 256 << 20

// Whole completes the result of a get: a large collection gets the value that it would have if it were a small one. If
// it changes while it is read, it is read again. Other values stay as they are.
func Whole(ring Ring, key []byte, r node.Result) (node.Result, error) {
	var seen node.Version
	for r.Found && r.Form != node.Plain && !r.Manifest && Large(r.Value) {
		sizes := SizesFor(len(r.Value))
		sizes.Read = maxWhole
		c, ok := Open(r.Form, key, r.Value, ring, sizes)
		if !ok {
			return r, fmt.Errorf("%w: the value is no %v", node.ErrCorrupt, r.Form)
		}
		all := c.All()
		if c.Err() == nil {
			r.Value = Append(nil, all)
			r.Size = len(r.Value)
			return r, nil
		}
		if !errors.Is(c.Err(), ErrStale) {
			return r, c.Err()
		}
		if r.Version == seen {
			return r, errCorrupt
		}
		seen = r.Version
		a := ring([]node.Op{{Kind: node.OpGet, Key: key}})[0]
		if a.Err != nil {
			return r, a.Err
		}
		r = a.Result
	}
	return r, nil
}

// Spread makes a put of all of a collection one that the ring takes, whose values have most bytes at most. If it is
// large, its pages are written before. Other operations stay as they are.
func Spread(ring Ring, op node.Op, most int) (node.Op, error) {
	sizes := SizesFor(most)
	if op.Kind != node.OpPut || op.Form == node.Plain || len(op.Value) <= sizes.Small {
		return op, nil
	}
	c, ok := Open(op.Form, op.Key, op.Value, ring, sizes)
	if !ok {
		return op, nil
	}
	var err error
	op.Value, err = c.Value()
	return op, err
}
