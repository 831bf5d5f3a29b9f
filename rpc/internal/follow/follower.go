package follow

import (
	"context"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/ring"
)

const (
	// heartbeat is how often a Follower has each server confirm its key ranges.
	heartbeat = 500 * time.Millisecond
	// leaseTime is how long a confirmation counts, from the moment at which it was requested.
	leaseTime = 2 * time.Second
	// leaseCheck is how often a Follower looks for leases that have ended.
	leaseCheck = 100 * time.Millisecond
	// startTime is how long clients wait for a new Follower to reach all owners.
	startTime = time.Second
)

// Handler receives what a Follower learns. Its functions are called concurrently, and must not block for long.
type Handler struct {
	// Changes gets the changes of each owner in order, and each change at most once.
	Changes func(changes []feed.Change)
	// Lost says that changes may be missing in key ranges for which Follower.Covers has been true. It is called within
	// leaseTime and leaseCheck of the first missing change. It may be nil.
	Lost func(arcs []ring.Arc)
	// Resumed says that events arrive again, after some may have been lost since Follower.Await first returned. Unlike
	// Lost, it is not called for changes that are only late. It may be nil.
	Resumed func()
}

// Follower reads the changes of one subject from all servers. It is safe for concurrent use.
type Follower struct {
	server  *Server
	subject Subject
	handler Handler

	life     context.Context
	stop     context.CancelFunc
	starting context.Context
	started  context.CancelFunc

	// reporting is held from a change of the leases until the Handler knows of it. It is acquired before mu.
	reporting sync.Mutex

	mu      sync.Mutex
	sources map[string]*source
	leases  leases
	syncs   uint64        // counts the calls of Sync
	changed chan struct{} // closed when a lease is renewed or ends; nil unless Sync is waiting
}

// Follow starts a Follower. The caller must stop it, unless the server stops first.
func (s *Server) Follow(subject Subject, handler Handler) *Follower {
	f := &Follower{server: s, subject: subject, handler: handler, sources: make(map[string]*source)}
	f.life, f.stop = context.WithCancel(s.Context)
	f.starting, f.started = context.WithTimeout(f.life, startTime)
	f.meet([]string{s.Addr})
	s.Go(func() {
		for f.life.Err() == nil {
			pace.Pause(f.life, leaseCheck, nil)
			now := time.Now()
			f.endLeases(func(l lease) bool { return !now.Before(l.ends) })
		}
	})
	return f
}

// Stop ends the Follower. Calls of its Handler may still be in progress.
func (f *Follower) Stop() { f.stop() }

// Await waits until the Follower has reached the owners of all keys, or is a second old.
func (f *Follower) Await() { <-f.starting.Done() }

// Covers reports whether every change at a ring position that a later read does not see will reach the Handler, as
// either Changes or Lost.
func (f *Follower) Covers(place ring.ID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.leases.at(place)
	return l != nil && !l.Doubted
}

// Reads reports whether a server queues its changes for the Follower. A server of an earlier release never does.
func (f *Follower) Reads(addr string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.sources[addr]
	return s != nil && time.Since(s.responded) < readerLifetime
}

// meet starts to read from those of the servers that are new.
func (f *Follower) meet(addrs []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, addr := range addrs {
		s := f.sources[addr]
		if s == nil {
			s = &source{follower: f, addr: addr, demanded: make(chan struct{}, 1)}
			f.sources[addr] = s
			f.server.Go(s.run)
		}
		s.named = time.Now()
	}
}

// noteCall records the outcome of a call. It forgets a server that has failed and that no other names any longer, and
// then reports false.
func (f *Follower) noteCall(s *source, err error) (keep bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case err == nil:
		s.responded = time.Now()
	case time.Since(s.named) > readerLifetime && s.addr != f.server.Addr:
		delete(f.sources, s.addr)
		return false
	}
	return true
}

// renew records a confirmation. The Handler has received all changes before it.
func (f *Follower) renew(s *source, ranges []feed.Range, requested time.Time) {
	f.reporting.Lock()
	defer f.reporting.Unlock()
	var ended []ring.Arc
	f.mu.Lock()
	for _, r := range ranges {
		ended = append(ended, f.leases.put(lease{Range: r, source: s, reader: s.reader, ends: requested.Add(leaseTime), synced: s.syncs})...)
	}
	if f.starting.Err() == nil && f.leases.cover(f.subject.arc(f.server.Log.owner.Placement())) {
		f.started()
	}
	f.wakeSyncs()
	f.mu.Unlock()
	f.lost(ended)
}

func (f *Follower) endLeases(match func(lease) bool) {
	f.reporting.Lock()
	defer f.reporting.Unlock()
	f.mu.Lock()
	ended := f.leases.remove(match)
	if len(ended) > 0 {
		f.wakeSyncs()
	}
	f.mu.Unlock()
	f.lost(ended)
}

func (f *Follower) lost(arcs []ring.Arc) {
	if len(arcs) > 0 && f.handler.Lost != nil {
		f.handler.Lost(arcs)
	}
}

func (f *Follower) resumed() {
	if f.starting.Err() != nil && f.handler.Resumed != nil {
		f.handler.Resumed()
	}
}
