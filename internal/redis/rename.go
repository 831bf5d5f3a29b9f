package redis

import (
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// moveFrom replaces v with another value, including its expiry, and deletes that value. If [Backing.Moves] allows it, a
// large collection keeps its pages. Any other value is copied.
func (v *Value) moveFrom(from *Value) {
	defer from.remove()
	if v.backing.Moves && from.form != node.Plain && (from.elements != nil || collection.Large(from.bytes)) {
		if c, err := from.collection(from.form); err == nil && c.Rename(v.backing.Key, v.backing.Ring) {
			c.SetMeter(v.backing.Memory)
			v.contents = contents{found: true, form: from.form, flags: from.flags, expiry: from.expiry, elements: c, written: true, timed: true}
			v.track(c)
			v.dependOn(from)
			return
		}
	}
	v.CopyFrom(from)
}

// Orphans takes all values of a commit that has succeeded. It returns those whose stored value was a large collection
// that none of the values holds any longer. The caller should pass the key and the stored bytes of each to
// [collection.Free]. A collection that was only renamed is not an orphan, although its key has been deleted.
func Orphans(values []*Value) (orphans []*Value) {
	held := make(map[collection.ID]bool)
	for _, v := range values {
		if id, large := v.collectionID(); large {
			held[id] = true
		}
	}
	for _, v := range values {
		id, large := collection.OfValue(v.stored.Value)
		if large && v.stored.Found && v.stored.Form != node.Plain && !v.stored.Manifest && !held[id] {
			orphans = append(orphans, v)
		}
	}
	return orphans
}

// collectionID returns the ID of the large collection that v holds. It reports false if v holds none.
func (v *Value) collectionID() (id collection.ID, large bool) {
	id, large = collection.OfValue(v.bytes)
	if v.elements != nil {
		id, large = v.elements.ID()
	}
	return id, large && v.found && v.form != node.Plain
}
