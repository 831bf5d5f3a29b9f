package serve

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// unavailableRanges caches the key ranges that other servers have reported as unavailable, because too few of their
// replicas respond to elect an owner. For a short time, operations on those keys fail without an RPC. Otherwise a
// client that uses many keys would spend most of its time waiting for the few that are unavailable.
type unavailableRanges struct {
	list atomic.Pointer[[]unavailableRange]
}

// unavailableRange is one report of an unavailable key range, and the time at which the report expires.
type unavailableRange struct {
	*kv.ClosedError
	until time.Time
}

// maxUnavailableRanges limits the size of the cache.
const maxUnavailableRanges = 256

// knownUnavailable returns the cached error if the operation's key is known to be unavailable, and nil if the owner
// must be asked. A retry is always forwarded, because a replica may know whether the request took effect. A read at
// level one is also forwarded, because a single replica can answer it.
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

// noteUnavailable caches the key range that another server's error reports as unavailable, if there is one.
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

// Reopen drops the cached key ranges that were missing the server at addr, because that server responds again.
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

// change atomically replaces the list with the result of f, which receives a copy.
func (c *unavailableRanges) change(f func([]unavailableRange) []unavailableRange) {
	// Bound: the loop repeats only if another task has changed the list in the meantime.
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
