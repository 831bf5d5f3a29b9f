package kv

import (
	"time"

	"github.com/chordkv/chord/ring"
)

// RepairStatus reports a server's progress in bringing the replicas of its key ranges in sync.
type RepairStatus struct {
	Behind    int           // key ranges that have changed bounds or replicas and are not in sync yet, excluding those counted in Held
	Held      int           // key ranges whose re-replication is postponed because a replica may come back
	HeldTime  time.Duration // the longest remaining postponement
	Comparing int           // key ranges being repaired
	Waiting   int           // key ranges queued for repair
	Moved     int64         // records that the running repairs have sent and received
	Bytes     int64         // size of those records
	Left      int64         // records that the running repairs still have to transfer, as far as known; the number may grow
	LeftTime  time.Duration // estimated time for those records; 0 if the rate is not known yet
}

// Repaired is the result of repairing a key range between its owner and one other replica.
type Repaired struct {
	Node, Peer     ring.Ref
	Arc            ring.Arc
	Sent, Received int // records
	Err            error
}

// Watches counts the open calls of Process.Watch and Process.WatchPrefix.
type Watches struct{ Keys, Prefixes int }

// Stored is one update of a prefix watch. It lists matching keys that one server stores, whether or not it owns them.
// Another server may have a newer version, so the client must read each key. See
// docs/decisions/0013-watch-of-a-prefix.md.
type Stored struct {
	Entries []Entry  // an entry without a version means that the key has expired
	Listed  bool     // the server has finished its most recent listing of the existing keys
	Around  []string // addresses of the server and its ring neighbors; sent first, and again when they change
}

// Listing is a page of the entries that a server stores in a key range, together with the server's promise for the
// start of the range.
//
// One listing may miss keys. To see every key, a caller must merge listings from a majority of the replica set
// (Promise.Group). These listings must all have the same ballot, and at least one of them must have Owned set.
type Listing struct {
	Entries []Entry // as returned by Peers.List

	// Deed is the server's promise for the start of the key range, and Deed.Arc is the range that this promise covers.
	// Deed.Filled is zero if the server has promised a newer ballot or has lost records there.
	Deed  Promise
	Owned bool // the server knows that the ballot Deed.Filled won its election
}
