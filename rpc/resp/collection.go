package resp

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// items are what elements of a hash, list, set or sorted set consist of, as package collection has them.
type items = [][]byte

// home is what the value of a key needs to read more of a large collection, and to write it.
type home struct {
	key  []byte
	ring collection.Ring // nil if there is none
	collection.Sizes
	err error // why more could not be read: then no reply counts, and nothing is written
}

// collection returns what the key has, an empty one if it has no value.
func (v *value) collection(form node.Form) (*collection.Collection, error) {
	switch {
	case v.found && (v.form != form || v.blocks):
		return nil, errWrongType
	case v.elements != nil:
		return v.elements, nil // of a command before this one
	}
	var bytes []byte
	if v.found {
		bytes = v.bytes
	}
	c, ok := collection.Open(form, v.key, bytes, v.ring, v.Sizes)
	if !ok || v.found && len(bytes) == 0 {
		return nil, errWrongType
	}
	if v.found {
		v.elements = c
	}
	return c, nil
}

// keep gives the key a collection that was changed. Without elements, it has no value afterwards. The expiry stays.
func (v *value) keep(form node.Form, c *collection.Collection) {
	if c.Len() == 0 {
		v.remove()
		return
	}
	v.edit(nil)
	v.form, v.elements = form, c
}

// all returns all that the key has.
func (v *value) all(form node.Form) (items, error) {
	c, err := v.collection(form)
	if err != nil {
		return nil, err
	}
	return c.All(), c.Err()
}

// load reads all that the key has, if that is a collection.
func (v *value) load() error {
	if v.form == node.Plain {
		return nil
	}
	if _, err := v.all(v.form); err != error(errWrongType) { // it may be a program's own
		return err
	}
	return nil
}

// heed notes why elements could not be read, and reports whether all is well.
func (v *value) heed(c *collection.Collection) bool {
	v.err = cmp.Or(v.err, c.Err())
	return v.err == nil
}

// look returns a change that only reads a collection.
func look(form node.Form, say func(c *collection.Collection, w *reply)) change {
	return func(v *value, w *reply) {
		c, err := v.collection(form)
		if err != nil {
			w.fail(err)
			return
		}
		say(c, w)
		v.heed(c)
	}
}

// alter returns a change of a collection. do replies, and reports whether it has changed anything.
func alter(form node.Form, do func(c *collection.Collection, w *reply) (changed bool)) change {
	return func(v *value, w *reply) {
		c, err := v.collection(form)
		if err != nil {
			w.fail(err)
			return
		}
		if changed := do(c, w); v.heed(c) && changed {
			v.keep(form, c)
		}
	}
}

// giveUp lets go of what was written for a change that takes no effect. There is a second for that, also if the time of
// the command is over.
func (d *Door) giveUp(ctx context.Context, v *value) {
	if v.elements != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		v.elements.GiveUp(d.home(ctx, v.key).ring)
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

// home is what the values of a key need that are read for a command.
func (d *Door) home(ctx context.Context, key []byte) home {
	return home{key: key, Sizes: d.collections, ring: func(ops []node.Op) []node.Answer { return d.keys.DoAll(door.Own(ctx), ops) }}
}

// readAll reads several keys, and has do look at what they have: again if a collection has changed before all of it was
// read.
func (d *Door) readAll(ctx context.Context, gets []node.Op, do func(values []value) error) error {
	var stale door.Staleness
	for {
		values, old, now := make([]value, len(gets)), make([]node.Result, len(gets)), time.Now().UnixMilli()
		for i, a := range d.keys.DoAll(ctx, gets) {
			if a.Err != nil {
				return a.Err
			}
			old[i], gets[i].Level = a.Result, node.LevelQuorum // a copy that is old may be so again
			values[i].home = d.home(ctx, gets[i].Key)
			values[i].read(&a.Result, now)
		}
		if err := stale.Check(do(values), old...); !errors.Is(err, collection.ErrStale) || ctx.Err() != nil {
			return err
		}
	}
}
