package kv

import (
	"time"

	"github.com/chordkv/chord/ring"
)

// Events holds the callbacks through which a server reports what happens to it, for logs and metrics. Any field may be
// nil. The callbacks run on the server's own tasks, so they must return quickly and must not call the server.
type Events struct {
	// Greeted is called with the responses after the server has probed peers in search of its ring or of lost servers.
	Greeted func(answers []Greeting)
	// Gathering reports the progress of a bootstrap: how many servers have discovered each other, and how many are
	// expected.
	Gathering func(known, expect int)
	// RingExists is called when bootstrap finds a peer that already belongs to a ring. The server joins that ring.
	RingExists func(err error)
	// Alone is called when the server starts without peers. The argument again is true if it resumes the ring that it
	// belonged to before, and false if it creates a new one.
	Alone func(cluster ClusterID, again bool)
	// OtherQuorums is called when the server joins a ring in which a peer has different quorum settings. The ring then
	// gives only the guarantees of the weaker settings. This is expected during a rolling change of the settings.
	OtherQuorums func(member Hello)
	// Outside is called when an attempt to join the ring has failed, with the addresses that were tried and the error. The
	// server keeps trying.
	Outside func(tried []string, err error)
	// WrongCluster is called when a seed address leads to a server of a different cluster.
	WrongCluster func(err error)
	// Joined is called when a virtual node has joined the ring and serves its key range.
	Joined func(n ring.Ref)
	// NeighborsChanged is called when a virtual node's key range or desired replica set has changed.
	NeighborsChanged func(old, new ring.View)
	// PeerFailed is called when a ring maintenance RPC has failed and the server treats the peer as failed.
	PeerFailed func(peer ring.Ref, err error)
	// Closed is called repeatedly while part of node n's key range is unavailable because its election has no quorum.
	Closed func(n ring.Ref, why *ClosedError)
	// Opened is called when node n has become the owner of its whole key range. The argument took is the time since the
	// node's first attempt to be elected.
	Opened func(n ring.Ref, arc ring.Arc, took time.Duration)
	// Relieved is called when the server has handed its key ranges to other servers because its store is full or slow. The
	// argument why describes the problem. Relieved is called again, with nil, when the store has recovered and the server
	// takes the ranges back.
	Relieved func(why error)
	// Held is called when the server postpones replacing a replica that is down, while all other replicas of the key range
	// are in sync. The argument left is the time until the replica is replaced, unless it returns first.
	Held func(n ring.Ref, arc ring.Arc, left time.Duration)
	// Settled is called when all replicas are in sync again after a change of a node's key range or replica set.
	Settled func(n ring.Ref, arc ring.Arc, group []ring.Ref, took time.Duration)
	// Reconciled is called when the repair of a key range against one peer has ended, with the numbers of records sent
	// and received and the error, if any.
	Reconciled func(n ring.Ref, peer ring.Ref, sent, received int, err error)
	// Moved is called for each batch of records that repair has sent to a peer or received from it.
	Moved func(peer ring.Ref, sent, received, bytes int)
	// Dropped is called when the server has removed records that it no longer replicates, after the current replicas have
	// confirmed that they store those records.
	Dropped func(arc ring.Arc, records int)
	// Expired is called with the number of expired records that the server has turned into tombstones.
	Expired func(records int)
	// Gone is called when a key that the server owns is deleted or expires. It is called only while GoneMatters returns
	// true, so set both fields or neither. If the key's owner changes at the same time, Gone may be called twice or not at
	// all.
	Gone        func(key []byte, expired bool)
	GoneMatters func() bool
	// Orphaned is called when a large collection that the server owns has expired. Such a collection stores its elements
	// in pages under other keys, which still have to be deleted. The argument pages identifies them; see Record.Pages.
	Orphaned func(key []byte, pages uint64)
	// Collected is called with the number of tombstones that all of a node's replicas have purged.
	Collected func(n ring.Ref, tombstones int)
	// Violation is called when a node's state fails ring.State.Check. The cause is a bug or a hostile peer.
	Violation func(n ring.Ref, err error)
	// ClockAhead is called when the server has rejected a peer's version for being too far ahead of the local clock.
	ClockAhead func(ahead time.Duration)
	// Notes receives a trace of responses and assigned versions for consistency checking. It may be nil.
	Notes *Notes

	// CatchingUp, Suspended, Stale and Standing are never called.
	//
	// Deprecated: see Closed.
	CatchingUp func(records uint64)
	Suspended  func(n, heir ring.Ref)
	Stale      func(err error)
	Standing   func(s Standing)
}

// TellsGone reports whether the Gone callback is currently wanted; see GoneMatters.
func (e *Events) TellsGone() bool { return e.Gone != nil && e.GoneMatters() }
