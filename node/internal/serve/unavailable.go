package serve

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// unavailableRanges has the arcs that other processes have said are closed: nobody can own them, as too few members answer.
// For a moment, operations on keys there are refused without asking again: clients that use all keys would spend most
// of their time on those that they cannot have.
type unavailableRanges struct {
	list atomic.Pointer[[]unavailableRange]
}

type unavailableRange struct {
	*kv.ClosedError
	until time.Time
}

// maxUnavailableRanges bounds the arcs that are remembered.
const maxUnavailableRanges = 256

// knownUnavailable returns why an operation is refused at once, nil if the owner of its key is to be asked. A retry is
// always sent there, as a member may know whether the request took effect, and so is a read at level one, as a member
// may have the value.
func (s *Server) knownUnavailable(op *kv.Op, at ring.ID) error {
	list := s.KnownClosed.list.Load()
	if list == nil || op.Retry || (op.Reads() && op.Level == kv.LevelOne) {
		return nil
	}
	now := s.Steady()
	for _, c := range *list {
		if c.Arc.Contains(at) && now.Before(c.until) {
			return c.ClosedError
		}
	}
	return nil
}

// noteUnavailable remembers the arc that another process's answer says is closed, if any.
func (s *Server) noteUnavailable(answer error) {
	if answer == nil { // errors.As would allocate
		return
	}
	var closed *kv.ClosedError
	if !errors.Is(answer, kv.ErrKeysClosed) || !errors.As(answer, &closed) {
		return
	}
	now := s.Steady()
	s.KnownClosed.change(func(list []unavailableRange) []unavailableRange {
		list = slices.DeleteFunc(list, func(c unavailableRange) bool { return c.Arc == closed.Arc || !now.Before(c.until) })
		return append(list[max(0, len(list)-maxUnavailableRanges+1):], unavailableRange{closed, now.Add(s.Config.RingTimeout)})
	})
}

// Reopen forgets the arcs that were closed without a process that is back.
func (c *unavailableRanges) Reopen(addr string) {
	if c.list.Load() == nil {
		return
	}
	c.change(func(list []unavailableRange) []unavailableRange {
		return slices.DeleteFunc(list, func(c unavailableRange) bool {
			return slices.ContainsFunc(c.Missed, func(m kv.Member) bool { return m.Addr == addr })
		})
	})
}

// change replaces the list by what f makes of a copy.
func (c *unavailableRanges) change(f func([]unavailableRange) []unavailableRange) {
	// Bound: another task has changed the list each time around.
	for {
		var list []unavailableRange
		was := c.list.Load()
		if was != nil {
			list = slices.Clone(*was)
		}
		list = f(list)
		next := &list
		if len(list) == 0 {
			next = nil
		}
		swapped := c.list.CompareAndSwap(was, next)
		if swapped {
			return
		}
	}
}
