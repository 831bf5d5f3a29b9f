package redis

import "github.com/chordkv/chord/internal/redis/collection"

// Commit finishes a write. Call it only if the operation from [Value.Write] has taken effect. It returns the work that
// can be done in the background, or nil. See [collection.Collection.Commit].
func (v *Value) Commit(ring collection.Ring) *collection.Cleanup {
	if v.elements == nil || !v.written {
		return nil
	}
	return v.elements.Commit(ring)
}
