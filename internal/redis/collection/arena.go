package collection

import "github.com/chordkv/chord/node"

// The limits of an Arena.
const (
	maxArenaCollections = 64
	maxArenaItems       = 128 // the capacity that each collection keeps
)

// Arena reuses the memory of small collections, which costs more to allocate than most commands take. The zero value
// is ready to use. An Arena is not safe for concurrent use.
type Arena struct {
	all  []*storage
	used int
}

// Open is like the function [Open], but the collection is valid only until [Arena.Reset]. A nil Arena only calls the
// function.
func (a *Arena) Open(form node.Form, key, value []byte, ring Ring, sizes Sizes) (*Collection, bool) {
	if a == nil || a.used == maxArenaCollections || len(value) > 0 && value[0] == large {
		return Open(form, key, value, ring, sizes)
	}
	if a.used == len(a.all) {
		a.all = append(a.all, new(storage))
	}
	a.used++
	return a.all[a.used-1].openSmall(form, key, value, ring, sizes)
}

// Reset takes back the collections that Open has returned, except those that have become large, because a [Cache] may
// keep them. The results of [Collection.Value] stay valid.
func (a *Arena) Reset() {
	for i, s := range a.all[:a.used] {
		items := s.root.items
		if s.collection.Large() || cap(items) > maxArenaItems {
			a.all[i] = new(storage)
			continue
		}
		clear(items[:cap(items)])
		*s = storage{root: page{items: items[:0]}}
	}
	a.used = 0
}
