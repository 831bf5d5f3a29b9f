package kv

import (
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/ring"
)

// Kind is what an Op does.
type Kind uint8

// The kinds of operation.
const (
	OpGet Kind = iota + 1
	OpPut
	OpDelete
	OpIncrement // adds Op.Add to the value, a decimal integer; if the key has no value, to Op.Initial
	OpAppend    // puts Op.Value behind the value, if there is one
	OpPrepend   // puts Op.Value before the value, if there is one
	OpManifest  // puts the manifest of a large value: see Record.Manifest
	OpTouch     // keeps the value, which the key must have, and changes when it expires
	OpTxn       // changes several keys together: see Several
)

func (k Kind) String() string {
	names := [...]string{"invalid", "get", "put", "delete", "increment", "append", "prepend", "put manifest", "touch", "change together"}
	if int(k) >= len(names) {
		return names[0]
	}
	return names[k]
}

// Builds reports whether the operation makes the new value from the old one.
func (k Kind) Builds() bool {
	return k == OpIncrement || k == OpAppend || k == OpPrepend || k == OpTouch
}

// Condition is what must hold of a key; else a write changes nothing.
type Condition uint8

// The conditions.
const (
	Always    Condition = iota
	IfAbsent            // the key has no value: create only
	IfPresent           // the key has a value: replace only
	IfVersion           // the key has a value, of version Op.Version
)

func (c Condition) String() string {
	return [...]string{"always", "if absent", "if present", "if version", "invalid"}[min(c, IfVersion+1)]
}

// Level says how many of a key's N members must answer an operation.
type Level uint8

// The consistency levels. Quorum, the default, is the configured W or R.
const (
	LevelQuorum Level = iota
	LevelOne
	LevelAll
)

func (l Level) String() string {
	return [...]string{"quorum", "one", "all", "invalid"}[min(l, LevelAll+1)]
}

// ParseLevel reads what Level.String writes.
func ParseLevel(s string) (Level, error) {
	for l := LevelQuorum; l <= LevelAll; l++ {
		if l.String() == s {
			return l, nil
		}
	}
	return 0, fmt.Errorf("consistency level %q: want one, quorum or all", s)
}

// Again marks a write as a repetition of one that was sent first so long ago.
func (o *Op) Again(since time.Duration) {
	if o.Kind == OpGet || o.Retry && o.Age == 0 {
		return
	}
	o.Retry, o.Age = true, max(since, 1)
}

// Elapsed returns how long ago a time is, for Op.Again. Both times have the readings of two clocks, as those of
// time.Now have. The wall clock is set now and then, and the monotonic one stands still while the machine sleeps, so
// Elapsed returns the longer time of the two. If a write is taken for older than it is, its outcome is unknown at
// worst; if it is taken for younger, it could take effect twice.
func Elapsed(since, now time.Time) time.Duration {
	return max(now.Sub(since), now.Round(0).Sub(since.Round(0)))
}

// Op is a client's operation on one key.
type Op struct {
	Kind    Kind
	Key     []byte
	Value   []byte // of a put, append or prepend, or a manifest
	Level   Level
	Request RequestID     // names a write; zero if the client will not repeat it
	Retry   bool          // the client has sent the write before, and it may have taken effect: the owner has to find out
	Age     time.Duration // of a Retry: how long ago the client sent it first; 0: unknown
	Bare    bool          // of a get: leave out the value
	Flags   uint64        // of a put: kept beside the value for its readers. The lower half is for clients of memcached, the upper half for marks of their port
	Form    Form          // of a put: what the bytes of the value stand for
	Strict  bool          // of an increment: the value has to be a number as Go prints it, so not "+5" or "007"

	If      Condition // of a write
	Version Version   // of IfVersion
	Add     int64     // of an increment
	Initial int64     // of an increment

	// Of a write: how long the value exists, or until when, in milliseconds since 1970; not both. Without either, the
	// value of a put, also if absent or if present, does not expire. A write that builds on the old value (increment,
	// append, prepend, put if version) then keeps its expiry; to such a write, Forever gives a value that does not
	// expire.
	TTL     time.Duration
	Expires int64
}

// Reads reports whether the operation changes nothing.
func (o *Op) Reads() bool { return o.Kind == OpGet }

// Conditional reports whether the effect of the operation depends on the record that is stored.
func (o *Op) Conditional() bool { return o.Kind > OpDelete || o.If != Always || paged(o.Form, o.Value) }

// Result is the outcome of an Op that succeeded.
type Result struct {
	Found   bool          // of a get: the key has a value; of a write: the key had a value before, as far as its owner knew
	Value   []byte        // of a get that is not Bare
	Number  int64         // of an increment: the new value; of an append or prepend: the length of the new value in bytes
	Version Version       // of a get: that of the newest record, also if it is a delete; of a write: the one that it was given
	Expires int64         // in milliseconds since 1970, 0 for never. Of a get: when the value expires, or the last value has expired; of a write with a TTL or Expires: when the new value expires
	Left    time.Duration // of a get: from the answer until Expires
	Acks    int           // how many members, the owner's process among them, have answered a read, or have a write on disk

	Flags    uint64 // of a get: those of the put
	Form     Form   // of a get: that of the value
	Size     int    // of a get: bytes of the value, also if Bare
	Manifest bool   // of a get: the value is a manifest
	Undone   bool   // of a watch: the version that it told last is gone, and this one is older, because the ring was restored from a backup. Without a Version, the key may also have been deleted long ago
	Fresh    bool   // of a write: this attempt has taken effect, not an earlier one
	Replaced []byte // of a write that is Fresh: the value that it has replaced, if that had blocks or pages under other keys

	// Owner has served the operation, and Arc is what it owns besides, so that a client can go to it directly next
	// time.
	Owner ring.Ref
	Arc   ring.Arc
}

// Expired reports, of a get, that the key has no value because its last one has expired. Version is that of the expired
// value.
func (r *Result) Expired() bool { return !r.Found && r.Expires != 0 }

// Answer is the outcome of one of several operations that were sent together.
type Answer struct {
	Index  int // of the operation
	Result Result
	Err    error
}

// Gatherer is a Peers that can send several operations in one message.
type Gatherer interface {
	Peers
	// DoAll is Do for each of the operations. It calls answer once for each, as soon as the outcome is known, from one
	// task at a time, and not after DoAll has returned. The results need not say who has served the operations.
	DoAll(ctx context.Context, to ring.Ref, ops []Op, answer func(i int, r Result, err error))
}

// Part is what an owner sends to a member under one ballot: either records to store, or keys to read.
type Part struct {
	By      Ballot
	Records []Record
	Wants   []Want
}

// PartAnswer is a member's answer to a Part.
type PartAnswer struct {
	Versions []Version // as Peers.Apply returns them
	Found    []Found   // as Peers.Fetch returns them
	Err      error
}

// Exchanger is a Peers that can send several parts in one message. So operations that reach an owner together share
// calls to members if the same members keep their keys, also in ranges with different ballots.
type Exchanger interface {
	Peers
	// Exchange is Apply, without replaces, or Fetch for each of the parts, and returns an answer for each. If a member
	// refuses one ballot, it still heeds the others.
	Exchange(ctx context.Context, to Member, parts []Part) []PartAnswer
}

// OwnedRange is a range of the ring, and the ballot by which a process owns it.
type OwnedRange struct {
	By  Ballot
	Arc ring.Arc
}

// Confirmer is a Peers that can ask a member whether it accepts owners still. So an owner need not fetch what its own
// store has, too.
type Confirmer interface {
	Peers
	// Confirm returns for which of the ranges the member has promised something else, maybe to somebody newer; nil if
	// for none. Errors: ErrInvalid if the member does not know the question, ErrAnother, ErrNotReady.
	Confirm(ctx context.Context, to Member, ranges []OwnedRange) (refused []bool, err error)
}

// PartBy returns the part for a ballot: the last one, or a new one behind it. The caller asks in the order of ballots.
func PartBy(parts *[]Part, ballot Ballot) *Part {
	if last := len(*parts) - 1; last < 0 || (*parts)[last].By != ballot {
		*parts = append(*parts, Part{By: ballot})
	}
	return &(*parts)[len(*parts)-1]
}
