package kv

import (
	"time"

	"github.com/chordkv/chord/ring"
)

// RepairStatus reports a server's progress in bringing the replicas of its key ranges in sync.
type RepairStatus struct {
	// Behind is the number of key ranges whose replicas are not yet in sync after a change to the range's bounds or
	// replica set. It excludes ranges that are only waiting for a replica to come back, which the Held field counts.
	Behind int
	// Held is the number of key ranges in which a replica is down and the server is waiting for it to come back instead
	// of replacing it.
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

// Watches holds the numbers of active watches. The Keys field counts watches of single keys (Process.Watch), and the
// Prefixes field counts watches of prefixes (Process.WatchPrefix).
type Watches struct{ Keys, Prefixes int }

// Stored is one update of a prefix watch, sent from a server to the watching client. The update lists matching keys
// that are stored on the server, including keys that the server does not own. Another server may have a newer version
// of a listed key. To get the current value, the client must therefore read the key. See
// docs/decisions/0013-watch-of-a-prefix.md.
type Stored struct {
	Entries []Entry // an entry without a version means that the key has expired
	// Listed is true if this update completes a listing. In a listing, the server sends all existing keys that have the
	// watched prefix, in one or more updates. Every watch starts with a listing. The server may list the keys again
	// later, and then sets this field again at the end.
	Listed bool
	// Around holds the addresses of the server and its ring neighbors. It is set in the first update, and again whenever
	// the addresses change.
	Around []string
}

// Listing is one page of the keys that a replica stores in a key range, together with the replica's election state.
//
// A listing from a single replica may be incomplete. To see every key, merge the listings from a majority of the
// replica set. Those listings must all refer to the same election (ballot), and at least one of them must have the
// Owned field set.
type Listing struct {
	Entries []Entry // as returned by Peers.List, and with Entry.Tombstone

	// Deed is the replica's election state at the start of the listed key range. The state may not cover the whole
	// range, and Deed.Arc is the part that it covers. Deed.Filled is zero if the replica's data for that part may be
	// incomplete. This happens if the replica has voted in a newer election or has lost records.
	Deed Promise
	// Owned is true if the replica knows that its data came from an elected owner of the key range. More precisely, the
	// virtual node that last synchronized the replica is known to have won its election. That node's ballot is in
	// Deed.Filled.
	Owned bool
}
