package sentinel

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// tick is how often Run looks for a change in the list of servers, and retries a database that is in a failover.
	tick = 100 * time.Millisecond
	// refreshInterval is how often an owner is looked up while the list of servers does not change. A server with a full
	// store, for example, gives up its databases and stays in the list.
	refreshInterval = 2 * time.Second
	// lookupTimeout limits one attempt to find and check an owner.
	lookupTimeout = time.Second
	// holdDown is how long a new owner must keep a database before it replaces a master that is still up. A returning
	// server owns its key ranges slightly before its Redis port opens.
	holdDown = time.Second
	// startupWait is how long a new Sentinel waits for gossip to list an owner and its successors.
	startupWait = 2 * time.Second
)

// follower keeps the master of one database on the database's owner.
type follower struct {
	sentinel *Sentinel
	db       int
	started  time.Time
	due      time.Time // of the next refresh

	pendingSince time.Time // since when no refresh has settled; zero if the last one has

	next      Server // the server that is about to become the master
	nextSince time.Time
}

// Run follows the owners of the databases until ctx ends.
func (s *Sentinel) Run(ctx context.Context) {
	followers := make([]follower, len(s.masters))
	for db := range followers {
		followers[db] = follower{sentinel: s, db: db, started: time.Now()}
	}
	resolve := sync.OnceFunc(func() { close(s.resolved) })
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	announced := s.members()
	for seen := uint64(0); ; {
		changes := s.cfg.Ring.Changes()
		if changes != seen {
			members := s.members()
			s.announceReplicas(announced, members)
			announced = members
		}
		var refreshes sync.WaitGroup
		for db := range followers {
			f := &followers[db]
			if changes != seen {
				f.due, f.pendingSince = time.Time{}, time.Time{}
			}
			if !time.Now().Before(f.due) {
				refreshes.Go(func() { f.refresh(ctx) })
			}
		}
		refreshes.Wait()
		seen = changes
		if s.allNamed() {
			resolve()
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Sentinel) allNamed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.ContainsFunc(s.masters[:], func(m master) bool { return m.Single == "" })
}

// refresh looks up the owner, and schedules the next refresh.
func (f *follower) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if f.pendingSince.IsZero() {
		f.pendingSince = time.Now()
	}
	switch f.update(ctx) {
	case settled:
		f.due, f.next, f.pendingSince = time.Now().Add(refreshInterval), Server{}, time.Time{}
	case awaitingGossip: // a change in the list of servers ends the wait
		f.due = f.started.Add(startupWait)
	case pending: // a failover is followed closely, but a long outage must not cause a steady stream of lookups
		f.due = time.Now().Add(min(time.Since(f.pendingSince)/16, refreshInterval))
	}
}

// progress is the result of an update.
type progress int

const (
	settled        progress = iota
	pending                 // the master may be about to change
	awaitingGossip          // there is no master yet, because the owner or a successor is not in the list of servers
)

// update changes the master if necessary.
func (f *follower) update(ctx context.Context) progress {
	ring, current := f.sentinel.cfg.Ring, f.sentinel.master(f.db).Server
	owners, err := ring.Owners(ctx, f.db)
	servers := ring.Servers()
	wanted := choose(servers, owners)
	unlisted := func(addr string) bool {
		return !slices.ContainsFunc(servers, func(s Server) bool { return s.Addr == addr })
	}

	if current.Single == "" {
		starting := time.Since(f.started) < startupWait
		if starting && err != nil {
			return pending
		}
		if starting && slices.ContainsFunc(owners, unlisted) { // some clients ask for the replicas only once
			return awaitingGossip
		}
		f.sentinel.setMaster(f.db, wanted)
		return settled
	}
	if err != nil {
		return pending // the last answer stays during a failover
	}
	if wanted == current {
		return settled
	}
	if unlisted(owners[0]) && owners[0] == current.Addr {
		return pending // the master has just answered the lookup, so the list is out of date
	}
	if wanted != f.next {
		f.next, f.nextSince = wanted, time.Now()
	}
	if slices.Contains(servers, current) && time.Since(f.nextSince) < holdDown {
		return pending
	}
	// A server on the minority side of a partition finds an owner on its own side, which cannot serve the database.
	if !ring.Available(ctx, f.db) {
		return pending
	}
	f.sentinel.setMaster(f.db, wanted)
	return settled
}

// choose returns the first of the owners that advertises a stand-alone port, or else the server with the lowest ID that
// does. All Sentinels must choose the same server, or clients that poll several of them would keep switching.
func choose(servers []Server, owners []string) Server {
	usable := slices.DeleteFunc(slices.Clone(servers), func(s Server) bool { return s.Single == "" })
	for _, addr := range owners {
		if i := slices.IndexFunc(usable, func(s Server) bool { return s.Addr == addr }); i >= 0 {
			return usable[i]
		}
	}
	if len(usable) == 0 {
		return Server{}
	}
	return slices.MinFunc(usable, func(a, b Server) int { return strings.Compare(a.ID, b.ID) })
}
