package redis

import (
	"fmt"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// Commit finishes a write. Call it only if the operation from [Value.Write] has taken effect. It returns the work that
// can be done in the background, or nil. See [collection.Collection.Commit].
func (v *Value) Commit(ring collection.Ring) *collection.Cleanup {
	if v.elements == nil || !v.written {
		return nil
	}
	return v.elements.Commit(ring)
}

// Release passes an open collection to [Backing.Cache]. Call it last, and only if the operation from [Value.Write] has
// taken effect, or there was none.
func (v *Value) Release() {
	if v.elements != nil {
		v.backing.Cache.Keep(v.elements, v.written, v.now)
	}
}

// Checkpoint makes [Value.Write] store a large collection without its log. It does nothing if the value has no log.
func (v *Value) Checkpoint() error {
	if v.form == node.Plain || v.chunked || !redo.HasLog(v.bytes) {
		return nil
	}
	c, err := v.collection(v.form)
	if err != nil {
		return fmt.Errorf("%w: the value is not a valid %v", node.ErrCorrupt, v.form)
	}
	collection.Checkpoint(c)
	v.commit(v.form, c)
	return v.Err()
}
