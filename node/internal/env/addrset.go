package env

import (
	"slices"
	"sync/atomic"
)

// AddrSet is a set of addresses that is almost always empty. It is copied on write, so readers need no lock.
type AddrSet struct{ list atomic.Pointer[[]string] }

// all returns the addresses in insertion order. The caller must not modify the slice.
func (s *AddrSet) all() []string {
	if list := s.list.Load(); list != nil {
		return *list
	}
	return nil
}

// Has reports whether addr is in the set.
func (s *AddrSet) Has(addr string) bool {
	list := s.list.Load()
	return list != nil && slices.Contains(*list, addr)
}

// Set adds addr to the set if the second argument is true, and otherwise removes addr. It reports whether the set has
// changed.
func (s *AddrSet) Set(addr string, in bool) bool {
	// Bound: the loop repeats only if another task has changed the set.
	for {
		was := s.list.Load()
		list := slices.Clone(s.all())
		at := slices.Index(list, addr)
		if (at >= 0) == in {
			return false
		}
		if in {
			list = append(list, addr)
		} else {
			list = slices.Delete(list, at, at+1)
		}
		if s.list.CompareAndSwap(was, &list) {
			return true
		}
	}
}
