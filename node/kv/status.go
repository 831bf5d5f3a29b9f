package kv

import (
	"time"

	"github.com/chordkv/chord/ring"
)

// RepairStatus reports a server's progress in bringing the replicas of its key ranges in sync.
type RepairStatus struct {
	// Behind is the number of key ranges whose replicas are not yet in sync after a change of the range's bounds or
	// replica set. A range that is only waiting for a replica to come back is counted in Held instead.
	Behind int
	// Held is the number of key ranges in which replacing a replica is postponed, because the replica is down and may come
	// back.
	Held      int
	HeldTime  time.Duration // the longest time left until one of the postponed replacements starts
	Comparing int           // key ranges being repaired
	Waiting   int           // key ranges queued for repair
	Moved     int64         // records that the running repairs have sent and received
	Bytes     int64         // total size of the records that the running repairs have sent and received
	// Left is the number of records that the running repairs still have to transfer. The number grows if the repairs find
	// more differences.
	Left int64
	// LeftTime is the estimated time that the running repairs need to transfer their remaining records. It is 0 if the
	// transfer rate is not known yet.
	LeftTime time.Duration
}

// Repaired is the result of repairing a key range between its owner and one other replica.
type Repaired struct {
	Node, Peer     ring.Ref
	Arc            ring.Arc
	Sent, Received int // numbers of records
	Err            error
}

// Watches holds the numbers of active watches. Keys counts the running calls of Process.Watch, and Prefixes counts the
// running calls of Process.WatchPrefix.
type Watches struct{ Keys, Prefixes int }

// Stored is one update from a prefix watch on one server. It lists keys that have the prefix and are stored on that
// server, including keys that the server does not own. Another server may have a newer version of a key, so the client
// must read each listed key. See docs/decisions/0013-watch-of-a-prefix.md.
type Stored struct {
	Entries []Entry // an entry without a version means that the key has expired
	// Listed means that the server has now sent all existing keys that have the prefix. It is set only in the update that
	// completes a listing. If the server has to list the keys again, it sets Listed again at the end of the new listing.
	Listed bool
	// Around holds the addresses of the server and its ring neighbors. It is set in the first update, and again whenever
	// the addresses change.
	Around []string
}

// Listing is one page of the keys that a replica stores in a key range, together with the replica's election state.
//
// A listing from a single replica may be incomplete. To see every key, merge the listings from a majority of the
// replica set (Promise.Group). All merged listings must have the same ballot, and the Owned field must be true in at
// least one of them.
type Listing struct {
	Entries []Entry // as returned by Peers.List

	// Deed is the replica's election state at the start of the listed key range. The state applies only to the keys in
	// Deed.Arc, which may be just a part of the listed range. Deed.Filled is zero if the replica has promised a newer
	// ballot, or has lost records in Deed.Arc.
	Deed Promise
	// Owned is true if the replica knows that the node it last synchronized with was elected owner of the key range.
	// Deed.Filled holds that node's ballot.
	Owned bool
}
