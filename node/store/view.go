package store

import (
	"github.com/chordkv/chord/internal/bulk"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

func init() {
	bulk.ViewerOf = func(s kv.Store) bulk.Viewer {
		if v, ok := s.(viewable); ok {
			return viewer{v}
		}
		return nil
	}
}

type viewable interface {
	openView(arcs []ring.Arc) (bulk.View, error)
}

// viewer keeps OpenView out of the stores' public methods.
type viewer struct{ viewable }

func (v viewer) OpenView(arcs []ring.Arc) (bulk.View, error) { return v.openView(arcs) }
