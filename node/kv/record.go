package kv

import (
	"encoding/hex"
	"fmt"
	"time"

	"github.com/chordkv/chord/ring"
)

// Version orders the writes of a key. It is a hybrid logical clock timestamp (Kulkarni et al., OPODIS 2014) of 48 bits
// of Unix milliseconds and a 16-bit counter, with the assigning server as a tiebreaker, so every write has a unique
// version. The zero Version is older than all others.
type Version struct {
	Time   uint64 // milliseconds << 16 | counter
	Origin uint64 // Identity.Origin of the server that assigned the version
}

// Newer reports whether v is newer than w.
func (v Version) Newer(w Version) bool {
	return v.Time > w.Time || v.Time == w.Time && v.Origin > w.Origin
}

// IsZero reports whether v is the version of a record that does not exist.
func (v Version) IsZero() bool { return v == Version{} }

// Millis returns the wall-clock part in Unix milliseconds.
func (v Version) Millis() int64 { return int64(v.Time >> 16) }

// String formats the version as milliseconds.counter-origin.
func (v Version) String() string {
	return fmt.Sprintf("%d.%d-%016x", v.Time>>16, v.Time&0xffff, v.Origin)
}

// ParseVersion parses the output of Version.String.
func ParseVersion(s string) (Version, error) {
	var millis, counter, origin uint64
	if _, err := fmt.Sscanf(s, "%d.%d-%x", &millis, &counter, &origin); err != nil || counter > 0xffff || millis > 1<<48-1 {
		return Version{}, fmt.Errorf("version %q: want a version such as 1700000000000.0-00000000000000ab", s)
	}
	v := Version{Time: millis<<16 | counter, Origin: origin}
	if v.String() != s {
		return Version{}, fmt.Errorf("version %q: want a version such as %v", s, v)
	}
	return v, nil
}

// RequestID identifies a client write across all its attempts. The zero RequestID means that the client will not retry.
type RequestID [16]byte

// String returns 32 hexadecimal digits.
func (r RequestID) String() string { return hex.EncodeToString(r[:]) }

// Record is the newest write of a key, as a replica stores it. Records are immutable, so callers must not modify their
// slices.
type Record struct {
	Place     ring.ID // the key's ring position
	Key       []byte
	Value     []byte // nil for a tombstone
	Version   Version
	Tombstone bool      // the write was a delete
	Expires   int64     // Unix milliseconds at which the value expires, 0 for never; kept in an expired value's tombstone
	Request   RequestID // the request that wrote this version
	History   History   // outcomes of recent writes, if the key has had a conditional one
	Flags     uint64    // opaque flags from the put
	Form      Form      // the value's data type
	Manifest  bool      // Value lists the blocks of a large value; set only by OpManifest, never inferred
}

// ID returns the key's ring position.
//
// Deprecated: read Place.
func (r Record) ID() ring.ID {
	if r.Place.IsZero() {
		return ring.Hash(r.Key)
	}
	return r.Place
}

// Entry returns the record's Entry, with Hash unset.
func (r *Record) Entry() Entry { return Entry{Place: r.Place, Key: r.Key, Version: r.Version} }

// Size returns the number of bytes that the record counts toward a batch's size limit.
func (r Record) Size() int { return len(r.Key) + len(r.Value) + len(r.History) + 64 }

// Exists reports whether the record holds a value, rather than being zero or a tombstone.
func (r *Record) Exists() bool { return !r.Version.IsZero() && !r.Tombstone }

// Entry identifies a stored record without its value.
type Entry struct {
	Place   ring.ID // the key's ring position
	Key     []byte
	Version Version
	Hash    uint64 // the record's contribution to Summary.Hash; set only by Store.List
}

// Want asks a replica for a key's record. The replica omits the record if its version equals Have or if Bare is set.
type Want struct {
	Key     []byte
	Have    Version
	Bare    bool
	Request RequestID     // if not zero, also asks whether the replica remembers this write request
	Age     time.Duration // time since Request's first attempt; see Op.Age
	Clock   uint64        // the Version.Time at which the owner will evaluate the record's expiry; otherwise 0
}

// Found is the response to a Want. Version is zero if the replica does not have the key. Record is set only if Version
// differs from Want.Have.
type Found struct {
	Version Version
	Record  Record
	Given   Version // the version assigned to Want.Request; zero if the replica knows none
	// Title is set only for a Fetch without a ballot. It is the ballot of the owner that the replica is in sync with.
	// It is zero if the read must go to the owner instead: the replica has promised a newer ballot, a membership change
	// or a transaction may be in progress, or the record may have expired or is not durable yet.
	Title   Ballot
	Members int  // with Title, the size of the replica set
	Young   bool // the replica may have joined after Want.Request was first sent, so a zero Given proves nothing
	Busy    bool // set only in the first Found; the replica is serving clients, so bulk transfers should slow down
}

// Summary is a digest of a set of records. Two sets with equal summaries have the same keys and versions, except with
// probability 2^-64.
type Summary struct {
	Count uint64
	Hash  uint64 // sum of store.EntryHash over the records modulo 2^64, so their order does not matter
}

// Outline is a list of hashes that describes a server's records in a key range. Two replicas compare outlines to find
// where they differ without transferring keys. An outline has one hash per record, in ring order. If the range has more
// records than Detail.Records, the outline instead has one Summary.Hash per subrange.
type Outline struct {
	Split  bool // Hashes belong to the subranges that ring.Arc.Split returns
	Hashes []uint64
}

// Detail sets the resolution of an Outline.
type Detail struct {
	Bits    int // a key range is split into 2^Bits subranges; 2 or 4
	Records int // a key range with at most this many records gets one hash per record
}

// Unnamed identifies a peer's records in a key range by their hashes, when the caller does not know their keys.
type Unnamed struct {
	Arc    ring.Arc
	Hashes []uint64
}

// Cursor is the position in ring order just after the record with this key. The zero Cursor is the start of a key
// range.
type Cursor struct {
	Place ring.ID // the key's ring position; clients and messages leave it unset
	Key   []byte
}

// Cursor returns the position just after the entry.
func (e *Entry) Cursor() Cursor { return Cursor{Place: e.Place, Key: e.Key} }

// The maximum numbers of key ranges in one Peers.Outline request and of hashes in its response.
const (
	OutlineArcs   = 1024
	OutlineHashes = 2048
)
