package redis

import (
	"cmp"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// items are what elements of a hash, list, set or sorted set consist of, as package collection has them.
type items = [][]byte

// collection returns what the key has, an empty one if it has no value.
func (v *Value) collection(form node.Form) (*collection.Collection, error) {
	switch {
	case v.found && (v.form != form || v.chunked):
		return nil, ErrWrongType
	case v.elements != nil:
		return v.elements, nil // of a command before this one
	}
	var bytes []byte
	if v.found {
		bytes = v.bytes
	}
	c, ok := collection.Open(form, v.backing.Key, bytes, v.backing.Ring, v.backing.Sizes)
	if !ok || v.found && len(bytes) == 0 {
		return nil, ErrWrongType
	}
	if v.found {
		v.elements = c
	}
	return c, nil
}

// commit gives the key a collection that was changed. Without elements, it has no value afterwards. The expiry stays.
func (v *Value) commit(form node.Form, c *collection.Collection) {
	if c.Len() == 0 {
		v.remove()
		return
	}
	v.edit(nil)
	v.form, v.elements = form, c
}

// allItems returns all that the key has.
func (v *Value) allItems(form node.Form) (items, error) {
	c, err := v.collection(form)
	if err != nil {
		return nil, err
	}
	return c.All(), c.Err()
}

// Preload reads all that the key has, if that is a collection.
func (v *Value) Preload() error {
	if v.form == node.Plain {
		return nil
	}
	if _, err := v.allItems(v.form); err != error(ErrWrongType) { // it may be a program's own
		return err
	}
	return nil
}

// check notes why elements could not be read, and reports whether all is well.
func (v *Value) check(c *collection.Collection) bool {
	v.err = cmp.Or(v.err, c.Err())
	return v.err == nil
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
		v.check(c)
	}
}

// editCollection returns a change of a collection. do replies, and reports whether it has changed anything.
func editCollection(form node.Form, do func(c *collection.Collection, w *Reply) (changed bool)) Change {
	return func(v *Value, w *Reply) {
		c, err := v.collection(form)
		if err != nil {
			w.Fail(err)
			return
		}
		if changed := do(c, w); v.check(c) && changed {
			v.commit(form, c)
		}
	}
}

// column returns every first item of those that belong together, or every second.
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
