package bulk

import (
	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// View holds the records that some key ranges of a store had at one moment. Unlike a store, it returns an error instead
// of skipping a corrupt record. It is not safe for concurrent use, and must be closed before its store.
type View interface {
	Reader
	// Check returns an error that wraps kv.ErrStoreFull if the view retains space that the store needs. The view must
	// then be closed.
	Check() error
	Close()
}

// Viewer is a wrapper of a store. It implements OpenView by calling the function OpenView on that store.
type Viewer interface {
	OpenView(arcs []ring.Arc) (View, error)
}

// ViewerOf returns the Viewer of a store of package store, and nil for any other. That package sets it during
// initialization.
var ViewerOf = func(kv.Store) Viewer { return nil }

// OpenView returns a view of key ranges to which no write is in flight. Its cost does not depend on their size.
func OpenView(s kv.Store, arcs []ring.Arc) (View, error) {
	if v, ok := s.(Viewer); ok {
		return v.OpenView(arcs)
	}
	if v := ViewerOf(s); v != nil {
		return v.OpenView(arcs)
	}
	return nil, errlike.New(kv.ErrInvalid, "this server's store does not support snapshots")
}
