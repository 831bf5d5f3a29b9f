package kv

import (
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/ring"
)

// Kind is the type of an operation.
type Kind uint8

// The kinds of operation.
const (
	OpGet       Kind = iota + 1 // reads the key
	OpPut                       // stores Op.Value
	OpDelete                    // deletes the key
	OpIncrement                 // adds Op.Add to the decimal integer value, or to Op.Initial if the key does not exist
	OpAppend                    // appends Op.Value; a missing key counts as empty
	OpPrepend                   // prepends Op.Value; a missing key counts as empty
	OpManifest                  // stores the manifest of a large value; see Record.Manifest
	OpTouch                     // changes the expiry of an existing key
	OpTxn                       // changes several keys atomically; see Txn
)

func (k Kind) String() string {
	names := [...]string{"invalid", "get", "put", "delete", "increment", "append", "prepend", "put manifest", "touch", "change together"}
	if int(k) >= len(names) {
		return names[0]
	}
	return names[k]
}

// Builds reports whether the operation derives the new value from the old one.
func (k Kind) Builds() bool {
	return k == OpIncrement || k == OpAppend || k == OpPrepend || k == OpTouch
}

// Condition is a precondition of a write. If it fails, the write changes nothing.
type Condition uint8

// The preconditions of a write.
const (
	Always    Condition = iota // no condition
	IfAbsent                   // the key must not exist
	IfPresent                  // the key must exist
	IfVersion                  // the key must exist and have version Op.Version
)

func (c Condition) String() string {
	return [...]string{"always", "if absent", "if present", "if version", "invalid"}[min(c, IfVersion+1)]
}

// Level is a consistency level: how many of a key's N replicas must respond to an operation.
type Level uint8

// The consistency levels. LevelQuorum, the default, uses the configured W or R.
const (
	LevelQuorum Level = iota
	LevelOne
	LevelAll
)

func (l Level) String() string {
	return [...]string{"quorum", "one", "all", "invalid"}[min(l, LevelAll+1)]
}

// ParseLevel parses the output of Level.String.
func ParseLevel(s string) (Level, error) {
	for l := LevelQuorum; l <= LevelAll; l++ {
		if l.String() == s {
			return l, nil
		}
	}
	return 0, fmt.Errorf("consistency level %q: want one, quorum or all", s)
}

// Again marks a write as a retry. The argument is the time that has passed since the write's first attempt.
func (o *Op) Again(since time.Duration) {
	if o.Kind == OpGet || o.Retry && o.Age == 0 {
		return
	}
	o.Retry, o.Age = true, max(since, 1)
}

// Elapsed returns the time between since and now, for Op.Again. Both must carry wall and monotonic readings, as the
// results of time.Now do. The wall clock can be stepped, and the monotonic clock stops while the machine is suspended,
// so Elapsed returns the larger of the two differences. Overestimating a write's age at worst makes its outcome
// unknown, while underestimating it could apply the write twice.
func Elapsed(since, now time.Time) time.Duration {
	return max(now.Sub(since), now.Round(0).Sub(since.Round(0)))
}

// Op is a client operation on one key.
type Op struct {
	Kind    Kind
	Key     []byte
	Value   []byte // for put, append, prepend and manifest
	Level   Level
	Request RequestID     // identifies a write across retries; zero if the client will not retry
	Retry   bool          // an earlier attempt may have been applied, which the owner must check
	Age     time.Duration // for a retry, the time since the first attempt; 0 if unknown
	Bare    bool          // for get, omit the value
	Flags   uint64        // for put, stored with the value; the low 32 bits are memcached client flags, and frontends use the rest
	Form    Form          // for put, the value's data type
	Strict  bool          // for increment, require a canonical number, so reject "+5" and "007"

	// Shrinks marks a put or transaction that removes data overall, such as the writes that pop an element from a
	// collection. A full store accepts such a write, as it accepts a delete, as long as the store has reserve space left.
	Shrinks bool

	If      Condition // precondition of a write
	Version Version   // for IfVersion
	Add     int64     // for increment, the amount to add
	Initial int64     // for increment, the value that a missing key starts from

	// TTL and Expires (in Unix milliseconds) set the expiry of a write. At most one may be set. If neither is, a put
	// clears the expiry, also with IfAbsent or IfPresent. A write that builds on the old value (increment, append,
	// prepend, or put with IfVersion) keeps the old expiry unless TTL is Forever.
	TTL     time.Duration
	Expires int64
}

// Reads reports whether the operation is read-only.
func (o *Op) Reads() bool { return o.Kind == OpGet }

// Conditional reports whether the operation's effect depends on the stored record.
func (o *Op) Conditional() bool { return o.Kind > OpDelete || o.If != Always || paged(o.Form, o.Value) }

// Result is the outcome of a successful Op.
type Result struct {
	Found   bool    // for get, the key exists; for a write, it existed before, as far as the owner knew
	Value   []byte  // for get, unless Op.Bare is set
	Number  int64   // for increment, the new value; for append and prepend, the new length in bytes
	Version Version // for get, that of the newest value or tombstone; for a write, the assigned version
	// Expires is in Unix milliseconds, and 0 means never. For get, it is when the value expires or when the last value
	// expired. For a write with TTL or Expires, it is when the new value expires.
	Expires int64
	Left    time.Duration // for get, the remaining TTL
	Acks    int           // number of replicas, the owner included, that responded to the read or stored the write

	Flags    uint64 // for get, the flags stored with the value
	Form     Form   // for get, the value's data type
	Size     int    // for get, the value's length in bytes, even with Op.Bare
	Manifest bool   // for get, the value is a manifest
	// Undone is set by a watch when this version is older than the last one reported, because the ring was restored from a
	// backup. If Version is zero, there may have been no restore: the key may have been deleted so long ago that its
	// tombstone is gone.
	Undone   bool
	Fresh    bool   // for a write, it was applied by this attempt and not by an earlier one
	Replaced []byte // for a Fresh write, the overwritten value if it referred to blocks or pages

	// Owner is the node that served the operation, and Arc is its key range. A client can cache both to send later
	// operations directly to the owner.
	Owner ring.Ref
	Arc   ring.Arc
}

// Expired reports whether a get found no value because the last one has expired. Version is then the expired value's
// version.
func (r *Result) Expired() bool { return !r.Found && r.Expires != 0 }

// Answer is the outcome of one operation in a batch.
type Answer struct {
	Index  int // the operation's position in the batch
	Result Result
	Err    error
}

// Gatherer is a Peers that can send a batch of operations in one message.
type Gatherer interface {
	Peers
	// DoAll performs Do for each operation. It calls answer once per operation as soon as the outcome is known, never
	// concurrently and never after DoAll has returned. The results may omit Owner and Arc.
	DoAll(ctx context.Context, to ring.Ref, ops []Op, answer func(i int, r Result, err error))
}

// Part is one request in an Exchanger.Exchange message from an owner to a replica. It holds the owner's ballot, and
// either records to store or keys to read.
type Part struct {
	By      Ballot
	Records []Record
	Wants   []Want
}

// PartAnswer is a replica's response to a Part.
type PartAnswer struct {
	Versions []Version // as returned by Peers.Apply
	Found    []Found   // as returned by Peers.Fetch
	Err      error
}

// Exchanger is a Peers that can send several read and write requests, each with its own ballot, to a replica in one
// message. Each request is a Part. Batched operations with the same replica set then share RPCs, even if their key
// ranges have different ballots.
type Exchanger interface {
	Peers
	// Exchange sends the requests to a replica and returns one response for each. A request with records is executed like
	// Peers.Apply with a nil replaces argument, and a request with keys like Peers.Fetch. If the replica rejects the
	// ballot of one request, it still executes the others.
	Exchange(ctx context.Context, to Member, parts []Part) []PartAnswer
}

// OwnedRange is a key range and the ballot under which a server owns it.
type OwnedRange struct {
	By  Ballot
	Arc ring.Arc
}

// Confirmer is a Peers that can ask a replica whether it still accepts an owner. The owner can then serve a read from
// its local store without fetching the record from other replicas.
type Confirmer interface {
	Peers
	// Confirm reports, for each range, whether the replica has promised a different ballot there. It returns nil if the
	// replica accepts all ranges. The error is ErrInvalid if the replica runs a release without this RPC, ErrAnother or
	// ErrNotReady.
	Confirm(ctx context.Context, to Member, ranges []OwnedRange) (refused []bool, err error)
}

// PartBy finds the Part to which a caller should add records or keys for the given ballot. That is the last element of
// parts if it has this ballot. Otherwise PartBy appends a new Part. It looks only at the last element, so callers must
// make all calls for one ballot consecutively.
func PartBy(parts *[]Part, ballot Ballot) *Part {
	if last := len(*parts) - 1; last < 0 || (*parts)[last].By != ballot {
		*parts = append(*parts, Part{By: ballot})
	}
	return &(*parts)[len(*parts)-1]
}
