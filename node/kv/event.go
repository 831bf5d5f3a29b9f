package kv

import (
	"time"

	"github.com/chordkv/chord/ring"
)

// Events holds the callbacks through which a server reports events for logs and metrics. Any field may be nil. The
// server calls the callbacks synchronously, so they must return quickly and must not call the server's methods.
type Events struct {
	// Greeted is called after the server has performed handshakes with a list of peers, and receives the outcome of
	// each handshake. A server performs handshakes when it searches for its ring, and when it searches for servers that
	// have become disconnected from the ring.
	Greeted func(answers []Greeting)
	// Gathering is called to report the progress of a bootstrap. It receives the number of servers discovered so far, and
	// the number of servers that the bootstrap needs.
	Gathering func(known, expect int)
	// RingExists is called when the server is about to bootstrap a ring, but finds a peer that already belongs to one. The
	// server joins the peer's ring instead.
	RingExists func(err error)
	// Alone is called when the server starts without peers. The boolean argument is true if the server resumes its
	// previous ring, and false if the server creates a new ring.
	Alone func(cluster ClusterID, again bool)
	// OtherQuorums is called when the server joins a ring in which a peer has different quorum settings. The ring then
	// gives only the guarantees of the weaker settings. A mismatch is normal while the settings are being changed one
	// server at a time.
	OtherQuorums func(member Hello)
	// Outside is called when an attempt to join the ring has failed. It receives the addresses that were tried and the
	// error. The server keeps trying to join.
	Outside func(tried []string, err error)
	// WrongCluster is called when a seed address leads to a server of a different cluster.
	WrongCluster func(err error)
	// Joined is called when a virtual node has joined the ring and serves its key range.
	Joined func(n ring.Ref)
	// NeighborsChanged is called when a virtual node's key range or desired replica set has changed.
	NeighborsChanged func(old, new ring.View)
	// PeerFailed is called when a ring maintenance RPC has failed and the server treats the peer as failed.
	PeerFailed func(peer ring.Ref, err error)
	// Closed reports an outage. It is called when part of a virtual node's key range is unavailable, because there is
	// no quorum to elect an owner. The server keeps calling Closed until that part is available again.
	Closed func(n ring.Ref, why *ClosedError)
	// Opened is called when a virtual node has been elected owner of its whole key range, so that the range is available.
	// The duration argument is the time since the node's first election attempt.
	Opened func(n ring.Ref, arc ring.Arc, took time.Duration)
	// Relieved is called when the server has handed its key ranges to other servers, because its store is full or slow,
	// or because it is short of CPU. The error describes the problem. When the server has recovered, it takes the ranges
	// back and calls Relieved with a nil error.
	Relieved func(why error)
	// Held is called when a replica is down and the server has decided to wait for it instead of replacing it. The
	// duration argument is the remaining wait, after which the replica is replaced. The server stops waiting early if
	// another replica of the key range is no longer in sync.
	Held func(n ring.Ref, arc ring.Arc, left time.Duration)
	// Settled is called when all replicas of a virtual node's key range are in sync again after a change to the range
	// or to its replica set.
	Settled func(n ring.Ref, arc ring.Arc, group []ring.Ref, took time.Duration)
	// Reconciled is called when the server has finished repairing a key range with one peer. It receives the numbers of
	// records sent and received, and the error if the repair failed.
	Reconciled func(n ring.Ref, peer ring.Ref, sent, received int, err error)
	// Outdated is called when a replica of a key range turns out to have started from an outdated snapshot of its disk.
	// The replica may be this server. It may be reported several times until it has been refilled.
	Outdated func(replica ring.Ref, arc ring.Arc)
	// Moved is called during a repair, once for each batch of records that the server has sent to a peer or received from
	// a peer.
	Moved func(peer ring.Ref, sent, received, bytes int)
	// Dropped is called when the server has removed records for which it is no longer a replica. The server removes
	// records only after the change to a replica set that excludes the server is complete.
	Dropped func(arc ring.Arc, records int)
	// Expired is called with the number of expired records that the server has turned into tombstones.
	Expired func(records int)
	// Gone is called when one of the keys that the server owns is deleted or expires. If the key's owner changes at the
	// same time, Gone may be called twice or not at all.
	Gone func(key []byte, expired bool)
	// GoneMatters enables and disables the Gone callback at run time. The server reports deleted and expired keys to
	// that callback only while GoneMatters returns true. Set both callbacks or neither.
	GoneMatters func() bool
	// Orphaned is called when a large collection has expired and its elements still have to be deleted. A large
	// collection stores its elements under other keys, called pages. The callback runs on the server that owns the
	// collection's key. Its second argument is the ID of the pages; see Record.Pages.
	Orphaned func(key []byte, pages uint64)
	// Collected is called when tombstones have been purged from all replicas of a virtual node's key range. It receives
	// the number of tombstones.
	Collected func(n ring.Ref, tombstones int)
	// Violation is called when a virtual node's state violates an invariant of the ring; see ring.State.Check. The cause
	// is a bug or a hostile peer.
	Violation func(n ring.Ref, err error)
	// ClockAhead is called when the server has rejected a peer's version for being too far ahead of the local clock.
	ClockAhead func(ahead time.Duration)
	// Notes enables tracing for a consistency checker. The trace contains the server's responses and the versions that the
	// server assigns. Notes may be nil.
	Notes *Notes
	// Cache bounds the size of some keys. Unlike the callbacks, it may block. It may be nil.
	Cache Cache
	// Retain lets a consistency checker keep some tombstones for longer than Config.TombstoneGrace. The callback
	// receives a key's ring position, and returns the minimum time to keep that key's tombstone. It returns 0 if the
	// normal grace period is enough. Retain may be nil.
	Retain func(place ring.ID) time.Duration

	// The four callbacks CatchingUp, Suspended, Stale and Standing are never called, and are kept only for
	// compatibility.
	//
	// Deprecated: use the Closed callback, which reports unavailable key ranges.
	CatchingUp func(records uint64)
	Suspended  func(n, heir ring.Ref)
	Stale      func(err error)
	Standing   func(s Standing)
}

// TellsGone reports whether the server should report deleted and expired keys. It returns true if the Gone callback is
// set and the GoneMatters callback returns true.
func (e *Events) TellsGone() bool { return e.Gone != nil && e.GoneMatters() }
