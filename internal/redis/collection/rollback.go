package collection

import (
	"errors"

	"github.com/chordkv/chord/node"
)

// errOtherCollection means that an earlier copy of the data has something else at the key.
var errOtherCollection = errors.New("the collection did not exist yet")

// RollBack replaces the large collection at key with its elements in earlier, an older copy of the ring's data that
// only has to serve gets. The argument now is the result of a get of key, whose expiry is kept. RollBack fails if the
// collection is missing or corrupt in earlier, if it is larger than sizes.Read, or if key is replaced meanwhile.
func RollBack(ring, earlier Ring, key []byte, now node.Result, sizes Sizes) error {
	get := []node.Op{{Kind: node.OpGet, Key: key}}
	then := earlier(get)[0]
	if then.Err != nil {
		return then.Err
	}
	id, _ := OfValue(now.Value)
	old, ok := Open(now.Form, key, then.Result.Value, earlier, sizes)
	if was, large := OfValue(then.Result.Value); !ok || !then.Result.Found || then.Result.Form != now.Form || large && was != id {
		return errOtherCollection
	}
	items := old.All()
	if err := old.Err(); err != nil {
		return err
	}
	c := Of(now.Form, key, items, ring, sizes)
	value, err := c.Value()
	if err != nil {
		return err
	}
	// Clients may still be changing the parts of the collection that are intact.
	for range 100 {
		put := node.Op{Kind: node.OpPut, Key: key, Value: value, Form: now.Form, Expires: now.Expires, If: node.IfVersion, Version: now.Version}
		if err = ring([]node.Op{put})[0].Err; !errors.Is(err, node.ErrCondition) {
			break
		}
		a := ring(get)[0]
		if still, large := OfValue(a.Result.Value); a.Err != nil || !large || still != id {
			break
		}
		now = a.Result
	}
	if errors.Is(err, node.ErrCondition) {
		c.GiveUp(ring)
	}
	if err == nil {
		c.Commit(ring)                 // a new collection drops no pages, so there is no cleanup
		_ = Free(key, now.Value, ring) // pages that remain only take up space
	}
	return err
}
