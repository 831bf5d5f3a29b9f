package replica

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/watch"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Replica is the part of a process that keeps records as a member of groups: the acceptor of Paxos. It has the store,
// the clock by which versions are given, and the promises to owners.
type Replica struct {
	*env.Env
	Store            kv.Store
	Clock            hlc.Clock
	name             ring.ID // the lowest of the process's nodes: how members name it
	Promises         Promises
	unsynced         unsynced
	memory           memorySpan
	inMemory         bool // the store never waits for a disk, so unsynced stays empty
	answeredRequests atomic.Pointer[requests]
	Watched          atomic.Pointer[watch.Watches]
	Compares         atomic.Uint64 // comparisons with other stores: the low half counts those under way, the high one all that have begun
	Founds           atomic.Bool   // the process writes the promises of a new ring, and gives no others until they are there
	Founder          atomic.Bool   // the process has run since its ring began, with an empty store
	Refounds         atomic.Bool   // the process waits to found a ring anew, and shows its records to others that do, too
	Overseer         overseer      // an owner.Owner
}

// overseer is what a replica needs to know of the ranges that its own process owns.
type overseer interface {
	// Superseded takes away the ranges in which the process has promised newer ballots, by the table of all its
	// promises.
	Superseded(table []kv.Promise)
	// FinishWrites lets no write begin in ranges of the process that a newer ballot wants, until resume is called, and
	// waits a moment for the writes that are under way there.
	FinishWrites(ballot kv.Ballot, arcs []ring.Arc) (resume func())
	// Joining reports whether the process is on its way into the ring, and may be back there before long.
	Joining() bool
	// Repairing reports whether the replicas of one of the server's key ranges are not all in sync.
	Repairing() bool
	// OwnsAny reports whether the process owns any range.
	OwnsAny() bool
	// Expired is told the keys whose values were taken out of the store because their time is over.
	Expired(keys [][]byte)
}

// Init loads the promises that the store has.
func (r *Replica) Init(e *env.Env, name ring.ID, s kv.Store) error {
	r.Env, r.Store, r.name = e, s, name
	r.Clock = hlc.Clock{Runtime: e.Runtime, Origin: e.Identity.Origin(), MaxAhead: e.Config.MaxClockAhead}
	if k, ok := e.Runtime.(*hlc.Timekeeper); ok {
		r.Clock.Check = k.Check
	}
	if p, ok := s.(kv.Prompter); ok {
		r.inMemory = p.Prompt()
	}
	if s == nil || s.Birth() == 0 {
		return nil
	}
	kept, err := s.Deeds()
	if err != nil {
		return fmt.Errorf("cannot load the election state: %w", err)
	}
	r.Promises.Load(kept)
	r.Promises.earlier = r.Promises.Highest.Load()
	return nil
}

// Requests returns the memory of requests, which is made when the first write comes.
func (r *Replica) Requests() *requests {
	if w := r.answeredRequests.Load(); w != nil {
		return w
	}
	w := new(requests)
	for i := range w.shards {
		w.shards[i].turned = func(dropped uint64) (now uint64) {
			r.memory.dropped(time.Duration(dropped))
			return uint64(r.Steady().Sub(r.Began))
		}
	}
	r.answeredRequests.CompareAndSwap(nil, w)
	return r.answeredRequests.Load()
}
