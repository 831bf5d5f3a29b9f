package kv

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/chordkv/chord/ring"
)

// FirstSuccessor returns the view's first successor, or the zero Ref if it has none.
func FirstSuccessor(v ring.View) (succ ring.Ref) {
	if len(v.Succs) > 0 {
		succ = v.Succs[0]
	}
	return succ
}

// MoveLast returns a copy of the slice. Elements for which the given function returns true are moved to the end of the
// copy. The order is otherwise unchanged.
func MoveLast(refs []ring.Ref, less func(ring.Ref) bool) []ring.Ref {
	out := make([]ring.Ref, 0, len(refs))
	var end []ring.Ref
	for _, r := range refs {
		if less(r) {
			end = append(end, r)
		} else {
			out = append(out, r)
		}
	}
	return append(out, end...)
}

// Avoiding returns a predicate that matches the nodes in ids, or nil if ids is empty.
func Avoiding(ids []ring.ID) func(ring.ID) bool {
	if len(ids) == 0 {
		return nil
	}
	return func(id ring.ID) bool { return slices.Contains(ids, id) }
}

// Membership is the sorted list of all virtual nodes with which a new ring starts. Servers that run in the same program
// may share one Membership.
type Membership struct {
	Refs  []ring.Ref
	names *atomic.Pointer[map[string]ring.ID] // the lowest node at each address, made by the first call of Lowest
}

// NewMembership returns the Membership of the given virtual nodes. It returns ErrInvalid if two nodes have the same
// identifier.
func NewMembership(refs []ring.Ref) (Membership, error) {
	refs = slices.Clone(refs)
	slices.SortFunc(refs, func(a, b ring.Ref) int { return a.ID.Compare(b.ID) })
	for i := 1; i < len(refs); i++ {
		if refs[i].ID == refs[i-1].ID {
			return Membership{}, fmt.Errorf("%w: bootstrap: two virtual nodes have the ID %v", ErrInvalid, refs[i].ID)
		}
	}
	return Membership{refs, new(atomic.Pointer[map[string]ring.ID])}, nil
}

// Find returns the index in m.Refs of the node with the given identifier. If there is no such node, Find returns the
// index at which the node would be inserted.
func (m Membership) Find(id ring.ID) int {
	i, _ := slices.BinarySearchFunc(m.Refs, id, func(m ring.Ref, id ring.ID) int { return m.ID.Compare(id) })
	return i
}

// Contains reports whether r is in the list.
func (m Membership) Contains(r ring.Ref) bool {
	i := m.Find(r.ID)
	return i < len(m.Refs) && m.Refs[i] == r
}

// Lowest returns the lowest identifier among the virtual nodes at addr.
func (m Membership) Lowest(addr string) ring.ID {
	names := m.names.Load()
	if names == nil {
		all := make(map[string]ring.ID)
		for _, r := range slices.Backward(m.Refs) {
			all[r.Addr] = r.ID
		}
		names = &all
		m.names.Store(names)
	}
	return (*names)[addr]
}
