package kv

import "github.com/chordkv/chord/ring"

// Outline is a list of hashes that describes a server's records in a key range. Two replicas compare outlines to find
// where they differ, without transferring keys.
//
// If the range holds few records (no more than the limit in Detail.Records), the outline has one hash per record, in
// ring order. Otherwise the range is split into subranges, and the outline has one hash per subrange.
type Outline struct {
	// Split is true if Hashes has one hash per subrange, and false if it has one hash per record. The subranges are those
	// that ring.Arc.Split returns.
	Split  bool
	Hashes []uint64
	// Effort is the same in all outlines of a response.
	Effort Effort
	// Explanation may take the place of Hashes if the effort is EffortBounded.
	Explanation Explanation
}

// Effort says how much an Outline RPC costs the server that answers it.
type Effort uint8

// The values of Outline.Effort.
const (
	EffortUnbounded Effort = iota // the server reads whatever the request needs
	EffortBounded                 // the server limits its reads, provided that the request has Detail.Hashes
	EffortCheap                   // the server's records are in memory, and it has no use for Detail.Hashes
)

// Explanation lists all differences between two replicas in a key range.
type Explanation struct {
	Found   bool          // if false, the differences are unknown
	Changes []MissedWrite // empty if the replicas are equal
}

// MissedWrite says that a store has version New of a key, and that another replica still has version Old. A zero
// Version means no record.
type MissedWrite struct {
	Key      []byte
	Old, New Version
}

// Detail specifies how fine-grained the hashes in an Outline are. Replicas compare those hashes to find the records in
// which they differ.
type Detail struct {
	Bits    int // a key range is split into 2^Bits subranges; Bits must be 2 or 4
	Records int // a key range with at most this many records gets one hash per record

	// Hashes, if not nil, holds the caller's hash of each key range. The peer may then answer only a prefix of the
	// ranges, and may answer a range with an Explanation. A transport that passes Hashes on must also return
	// Outline.Effort and Outline.Explanation. The pointer keeps Detail comparable.
	Hashes *[]uint64
}

// Unnamed identifies records in one key range on a peer by their hashes. The caller has learned these hashes from
// Peers.Outline, but does not know the records' keys yet. To get the keys, pass the Unnamed to Peers.Name.
type Unnamed struct {
	Arc    ring.Arc
	Hashes []uint64
}

// The size limits of Peers.Outline.
const (
	// OutlineArcs is the maximum number of key ranges in one call of Peers.Outline. Replicas use that RPC to compare
	// hashes of their records.
	OutlineArcs = 1024
	// OutlineHashes is the maximum number of hashes in one response of Peers.Outline. Replicas use that RPC to compare
	// hashes of their records.
	OutlineHashes = 2048
)
