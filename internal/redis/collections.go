package redis

import (
	"cmp"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// items is a sequence of items as package collection stores them: one for each list element or set member, two for each
// hash field, sorted set member or record of a stream.
type items = [][]byte

// collection opens the value as a collection of that type. A missing key yields an empty collection.
func (v *Value) collection(form node.Form) (*collection.Collection, error) {
	switch {
	case v.found && (v.form != form || v.chunked):
		return nil, ErrWrongType
	case v.elements != nil:
		return v.elements, nil // an earlier command opened it
	}
	var bytes []byte
	if v.found {
		bytes = v.bytes
	}
	c, ok := v.open(form, bytes)
	if !ok || v.found && len(bytes) == 0 {
		return nil, ErrWrongType
	}
	c.SetMeter(v.backing.Memory)
	if v.found && !c.Large() {
		if err := v.charge(2 * sliceBytes * c.Len()); err != nil {
			return nil, err
		}
	}
	if v.found {
		v.elements = c
		v.track(c)
	}
	return c, nil
}

func (v *Value) open(form node.Form, encoded []byte) (*collection.Collection, bool) {
	b := &v.backing
	if collection.Large(encoded) {
		return b.Cache.Open(form, b.Key, encoded, b.Ring, b.Sizes, v.now)
	}
	return b.Arena.Open(form, b.Key, encoded, b.Ring, b.Sizes)
}

// commit makes a modified collection the value of the key, which keeps its expiry. An empty collection deletes the key.
func (v *Value) commit(form node.Form, c *collection.Collection) {
	if c.Len() == 0 {
		v.remove()
		return
	}
	v.edit(nil)
	v.form, v.elements = form, c
}

// allItems returns all items of the collection, for a caller that combines them with those of other collections.
func (v *Value) allItems(form node.Form) (items, error) {
	c, err := v.collection(form)
	if err != nil {
		return nil, err
	}
	all := c.All()
	if err := cmp.Or(c.Err(), v.charge(copyCost(all, 1))); err != nil {
		return nil, err
	}
	return all, nil
}

// Preload reads all pages of the value, if it is a large collection, so that later commands need no I/O.
func (v *Value) Preload() error {
	if v.form == node.Plain {
		return nil
	}
	if c, err := v.collection(v.form); err == nil { // a Go program may have stored its own encoding
		c.All()
	}
	return v.Err()
}

// readCollection returns a change that only reads a collection.
func readCollection(form node.Form, say func(c *collection.Collection, w *Reply)) Change {
	return func(v *Value, w *Reply) {
		c, err := v.collection(form)
		if err != nil {
			w.Fail(err)
			return
		}
		say(c, w)
	}
}

// editCollection returns a change that may modify a collection. do writes the reply and reports whether it modified
// anything. If so, the event is recorded.
func editCollection(form node.Form, event feed.Event, do func(c *collection.Collection, w *Reply) (changed bool)) Change {
	return func(v *Value, w *Reply) { v.editCollection(form, event, w, do) }
}

// editCollection runs the change that the function editCollection returns. Frequent commands call it directly, which
// saves the allocation of do.
func (v *Value) editCollection(form node.Form, event feed.Event, w *Reply, do func(c *collection.Collection, w *Reply) (changed bool)) {
	c, err := v.collection(form)
	if err != nil {
		w.Fail(err)
		return
	}
	if do(c, w) {
		v.commit(form, c)
		v.notify(event)
	}
}

// column returns item n of each group of width items.
func column(list items, n, width int) items {
	if width == 1 {
		return list
	}
	column := make(items, 0, len(list)/width)
	for i := n; i < len(list); i += width {
		column = append(column, list[i])
	}
	return column
}
