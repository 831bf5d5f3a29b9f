package node

import (
	"time"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file and errors.go re-export package kv, so that programs need to import only this package.

// Client operations and their results. See package kv.
type (
	// Op is a client operation on one key.
	Op = kv.Op
	// Kind is the type of an operation, such as get or put.
	Kind = kv.Kind
	// Condition is a precondition of a write.
	Condition = kv.Condition
	// Level is a consistency level: how many replicas must respond to an operation.
	Level = kv.Level
	// Form is the data type of a value, such as hash or list.
	Form = kv.Form
	// Result is the outcome of a successful operation.
	Result = kv.Result
	// Answer is the outcome of one operation in a batch.
	Answer = kv.Answer
	// RequestID identifies a client write across its retries.
	RequestID = kv.RequestID
	// Conflict is the reason why a conditional operation was rejected.
	Conflict = kv.Conflict
	// ConditionError reports a failed condition and the key's actual state.
	ConditionError = kv.ConditionError
)

// Records, versions and digests. See package kv.
type (
	// Version is the unique timestamp that orders the writes of a key.
	Version = kv.Version
	// Record is the newest write of a key, as a replica stores it.
	Record = kv.Record
	// Entry identifies a stored record by its key and version.
	Entry = kv.Entry
	// Cursor marks where a paginated listing continues.
	Cursor = kv.Cursor
	// History holds the outcomes of a key's recent writes, so that retries can be deduplicated.
	History = kv.History
	// Want is a request to read one key from a replica.
	Want = kv.Want
	// Found is a replica's response to a request to read one key.
	Found = kv.Found
	// Summary is a digest of a set of records: their count and a hash of their keys and versions.
	Summary = kv.Summary
	// Outline is a list of hashes that two replicas compare to find where their records differ.
	Outline = kv.Outline
	// Detail sets the resolution at which two replicas compare a key range, that is, the number of hashes in an Outline.
	Detail = kv.Detail
	// Unnamed is the argument of Peers.Name: hashes of a peer's records, for which the caller wants to learn the keys.
	Unnamed = kv.Unnamed
	// Part is one read or write request in a batch that an owner sends to a replica.
	Part = kv.Part
	// PartAnswer is a replica's response to one request in a batch.
	PartAnswer = kv.PartAnswer
)

// Elections, replicas and repair. See package kv.
type (
	// Ballot identifies an election, like a ballot number in Paxos or a term in Raft.
	Ballot = kv.Ballot
	// Member identifies a replica.
	Member = kv.Member
	// Promise is the election state that a server stores durably for one key range.
	Promise = kv.Promise
	// Granted is a replica's response to a request for its vote in an election.
	Granted = kv.Granted
	// Holding is a replica's election state and data digest for one key range.
	Holding = kv.Holding
	// Listing is one page of a replica's keys, together with the replica's election state.
	Listing = kv.Listing
	// ClosedError reports that a key range is unavailable because it has no quorum.
	ClosedError = kv.ClosedError
	// SupersededError reports that a newer election has made an owner's ballot outdated.
	SupersededError = kv.SupersededError
	// NotOwnerError reports that a node does not own a key, and may name the node to ask instead.
	NotOwnerError = kv.NotOwnerError
	// TakenError reports that another server in the ring has the same identity.
	TakenError = kv.TakenError
	// Repaired is the result of repairing a key range between its owner and one other replica.
	Repaired = kv.Repaired
	// RepairStatus reports a server's progress in bringing replicas in sync.
	RepairStatus = kv.RepairStatus
)

// Lookups and ring membership. See package kv.
type (
	// Lookup is the result of finding the virtual node that owns a ring position.
	Lookup = kv.Lookup
	// Hop is one RPC of a lookup.
	Hop = kv.Hop
	// Style selects iterative or recursive lookup.
	Style = kv.Style
	// Query is the request message of a recursive lookup.
	Query = kv.Query
	// Arrival is the response message of a recursive lookup.
	Arrival = kv.Arrival
	// Coordinate is a server's network coordinate, from which peers estimate round-trip times.
	Coordinate = kv.Coordinate
	// Sighting is a server's network coordinate, packed with a hash of the server's address for gossip.
	Sighting = kv.Sighting
	// Membership is the sorted list of all virtual nodes with which a new ring starts.
	Membership = kv.Membership
)

// Server identity, handshakes and settings. See package kv.
type (
	// Identity identifies a server.
	Identity = kv.Identity
	// ClusterID identifies a ring.
	ClusterID = kv.ClusterID
	// Hello is the handshake message in which a server describes itself.
	Hello = kv.Hello
	// Greeting is the outcome of a handshake with one address.
	Greeting = kv.Greeting
	// PeerSettings holds the settings that a new server adopts from a peer-to-peer ring.
	PeerSettings = kv.PeerSettings
	// Candidate is a server that is waiting to bootstrap a ring with other servers.
	Candidate = kv.Candidate
	// Config holds the settings of a server.
	Config = kv.Config
)

// The dependencies of a server. See package kv.
type (
	// Peers makes RPCs to other servers.
	Peers = kv.Peers
	// Lineage says which forced election an election result descends from.
	Lineage = kv.Lineage
	// Side is a server's verdict on whether it is cut off from its ring.
	Side = kv.Side
	// CPU describes the processor time that a server has recently received.
	CPU = kv.CPU
	// Headroom describes the space in a server's store.
	Headroom = kv.Headroom
	// Effort says how much an Outline RPC costs the server that answers it.
	Effort = kv.Effort
	// Explanation lists all differences between two replicas in a key range.
	Explanation = kv.Explanation
	// MissedWrite is one of the differences in an Explanation.
	MissedWrite = kv.MissedWrite
	// Gatherer is an optional extension of Peers that sends a batch of client operations in one message.
	Gatherer = kv.Gatherer
	// Exchanger is an optional extension of Peers that sends a batch of reads and writes to a replica in one message.
	Exchanger = kv.Exchanger
	// Confirmer is an optional extension of Peers that checks whether a replica still recognizes an owner.
	Confirmer = kv.Confirmer
	// Prompter is a Store that can report whether its methods block on disk I/O.
	Prompter = kv.Prompter
	// OwnedRange pairs a key range with the ballot of the election that chose the range's owner.
	OwnedRange = kv.OwnedRange
	// Runtime provides time, randomness and concurrency.
	Runtime = kv.Runtime
	// Steadier is a Runtime that also has a monotonic clock.
	Steadier = kv.Steadier
	// Yielder is a Runtime that controls how concurrent tasks interleave.
	Yielder = kv.Yielder
	// Live is the Runtime of a real server. It uses goroutines and the system clock.
	Live = kv.Live
	// Timekeeper is a Runtime that corrects a wrong system clock by comparing it with the clocks of other servers.
	Timekeeper = hlc.Timekeeper
	// Store holds a server's records, ordered by ring position.
	Store = kv.Store
	// Strainer is a Store with a health check, which reports whether the store is full or slow.
	Strainer = kv.Strainer
	// StoreStats holds a store's record counts and its disk and memory usage.
	StoreStats = kv.StoreStats
	// Events holds the callbacks through which a server reports events for logs and metrics.
	Events = kv.Events
	// Notes holds the hooks through which a server traces operations for a consistency checker.
	Notes = kv.Notes
	// Note is one trace event for a consistency checker.
	Note = kv.Note
	// NoteKind is the type of a trace event.
	NoteKind = kv.NoteKind
	// Stored is one update from Process.WatchPrefix. It lists keys that have the watched prefix and are stored on the
	// server.
	Stored = kv.Stored
	// Watches holds the numbers of open key watches and prefix watches.
	Watches = kv.Watches
)

// Operation kinds, conditions and consistency levels.
const (
	// OpGet reads a key.
	OpGet = kv.OpGet
	// OpPut stores Op.Value.
	OpPut = kv.OpPut
	// OpDelete deletes a key.
	OpDelete = kv.OpDelete
	// OpIncrement adds Op.Add to a value that is a decimal integer.
	OpIncrement = kv.OpIncrement
	// OpAppend appends Op.Value to a key's value.
	OpAppend = kv.OpAppend
	// OpPrepend prepends Op.Value to a key's value.
	OpPrepend = kv.OpPrepend
	// OpManifest is the last step of writing a large value that has been split into blocks. It stores the list of those
	// blocks (the manifest) under the value's key.
	OpManifest = kv.OpManifest
	// OpTouch changes the expiry of an existing key.
	OpTouch = kv.OpTouch
	// OpTxn changes several keys atomically; see Txn.
	OpTxn = kv.OpTxn
	// Always is the Condition of an unconditional write.
	Always = kv.Always
	// IfAbsent requires that the key does not exist.
	IfAbsent = kv.IfAbsent
	// IfPresent requires that the key exists.
	IfPresent = kv.IfPresent
	// IfVersion requires that the key exists and has the version Op.Version.
	IfVersion = kv.IfVersion
	// LevelQuorum is the default consistency level. An operation waits for the configured read or write quorum of
	// replicas.
	LevelQuorum = kv.LevelQuorum
	// LevelOne is the consistency level at which an operation waits for only one replica.
	LevelOne = kv.LevelOne
	// LevelAll is the consistency level at which an operation waits for all replicas.
	LevelAll = kv.LevelAll
)

// The data types of values.
const (
	// Plain is the data type of an ordinary value, which is a byte string.
	Plain = kv.Plain
	// Hash is the data type of a Redis hash, which maps fields to values.
	Hash = kv.Hash
	// List is the data type of a Redis list.
	List = kv.List
	// Set is the data type of a Redis set.
	Set = kv.Set
	// SortedSet is the data type of a Redis sorted set.
	SortedSet = kv.SortedSet
	// Stream is the data type of a Redis stream.
	Stream = kv.Stream

	// Paged is a marker byte for large collections (hashes, lists, sets, sorted sets and streams). A large collection
	// stores its elements under other keys, called pages. The value of the collection's own key then starts with this
	// byte.
	Paged = kv.Paged
	// PagedID is the length in bytes of a large collection's page ID. A large collection stores its elements under
	// other keys, called pages, and the page ID identifies those keys. In the collection's value, the page ID follows
	// the marker byte Paged.
	PagedID = kv.PagedID
)

// The reasons why a conditional operation can be rejected.
const (
	// Exists means that a write was rejected because its condition requires the key to be absent, but the key exists.
	Exists = kv.Exists
	// Missing means that an operation was rejected because it requires the key to exist, but the key is absent.
	Missing = kv.Missing
	// Changed means that a conditional write was rejected because the key's version differs from Op.Version.
	Changed = kv.Changed
	// Earlier means that a retry was rejected because the write's condition had already failed on the first attempt.
	Earlier = kv.Earlier
	// NotNumber means that an increment was rejected because the key's value is not a 64-bit decimal integer.
	NotNumber = kv.NotNumber
	// Overflow means that the result of an increment does not fit in a 64-bit integer.
	Overflow = kv.Overflow
	// Chunked means that the key holds a large value that is split into blocks. Increment, append, prepend and touch do
	// not work on such a value.
	Chunked = kv.Chunked
	// WrongForm means that the key has the wrong data type. The operation needs a string, but the key holds a hash,
	// list, set, sorted set or stream.
	WrongForm = kv.WrongForm
)

// Limits, and the special TTL Forever.
const (
	// Forever is a special value for Op.TTL that clears a key's expiry.
	Forever = kv.Forever
	// MaxTTL is the longest finite Op.TTL. Use Op.Expires for a later expiry.
	MaxTTL = kv.MaxTTL
	// MaxExpires is the latest Op.Expires: the last millisecond of the year 9999 UTC.
	MaxExpires = kv.MaxExpires
	// LongestKey is the highest value to which Config.MaxKeyBytes can be set.
	LongestKey = kv.LongestKey
	// LongestValue is the highest value to which Config.MaxValueBytes can be set.
	LongestValue = kv.LongestValue
	// FormerTombstoneGrace is how long older releases keep tombstones by default. Those releases do not report their
	// setting to other servers, so a server assumes this value for a peer that runs an older release. See
	// Config.TombstoneGrace.
	FormerTombstoneGrace = kv.FormerTombstoneGrace
	// KeptForever is a special value for Granted.TombstoneGrace, the field in which a server reports how long it keeps
	// tombstones. The value means that the server never purges them.
	KeptForever = kv.KeptForever
	// OutlineArcs is the maximum number of key ranges in one call of Peers.Outline. Replicas use that RPC to compare
	// hashes of their records.
	OutlineArcs = kv.OutlineArcs
	// OutlineHashes is the maximum number of hashes in one response of Peers.Outline. Replicas use that RPC to compare
	// hashes of their records.
	OutlineHashes = kv.OutlineHashes
)

// Lookup styles, and the kinds of trace event (see Note).
const (
	// Iterative is the lookup style in which the server that started the lookup contacts every node on the route
	// itself.
	Iterative = kv.Iterative
	// Recursive is the lookup style in which each node forwards the query to the next node.
	Recursive = kv.Recursive
	// NoteSeen is the kind of trace event that records which version of a key a client received in a response.
	NoteSeen = kv.NoteSeen
	// NoteGiven is the kind of trace event that records the version assigned to a blind write. A blind write, such as
	// an unconditional put, does not depend on the key's previous value.
	NoteGiven = kv.NoteGiven
	// NoteBuilt is the kind of trace event that records the version assigned to a conditional write or a
	// read-modify-write operation.
	NoteBuilt = kv.NoteBuilt
)

// DefaultConfig returns the settings for a production server.
func DefaultConfig() Config { return kv.DefaultConfig() }

// Elapsed returns the time between its first argument (the start) and its second argument (the current time). It
// measures the interval on both the wall clock and the monotonic clock, and returns the larger result. When you retry a
// write, use Elapsed to calculate the argument of Op.Again. See [kv.Elapsed].
func Elapsed(since, now time.Time) time.Duration { return kv.Elapsed(since, now) }

// NewLive returns a Runtime that uses goroutines and the system clock.
func NewLive() *Live { return kv.NewLive() }

// NewMembership returns the Membership of the given virtual nodes. It returns ErrInvalid if two nodes have the same
// identifier.
func NewMembership(refs []ring.Ref) (Membership, error) { return kv.NewMembership(refs) }

// NewTimekeeper returns a Timekeeper, which is a clock that guards against jumps of the system clock. As long as the
// system clock does not jump, the Timekeeper reports the system time. The argument maxSkew is the tolerated difference
// between two clocks.
//
// After the system clock has jumped, the Timekeeper calls onJump to ask the program to compare the local clock with the
// clocks of other servers. The Timekeeper keeps calling onJump until the program calls Timekeeper.Compare. The onJump
// function should only schedule the comparison, and must not block.
func NewTimekeeper(rt Steadier, maxSkew time.Duration, onJump func()) *Timekeeper {
	return hlc.NewTimekeeper(rt, maxSkew, onJump)
}

// Txn returns a transaction: one operation that applies all the given operations atomically. No reader sees a partial
// result. All keys must have the same hash tag, which is the part of the key in braces, as in Redis Cluster.
//
// A transaction may contain puts, deletes, touches and gets, each with an optional condition. Inside a transaction, a
// get does not return a value. Use a get to check a condition on a key without writing that key. If the input is
// invalid, the error wraps ErrInvalid.
func Txn(parts []Op) (Op, error) { return kv.Txn(parts) }

// MaxTxnBytes returns the limit on the total size of a transaction's keys and values. The argument is the server's
// Config.MaxValueBytes.
func MaxTxnBytes(maxValueBytes int) int { return kv.MaxTxnBytes(maxValueBytes) }

// IsJournal reports whether key is an internal key that holds the writes of a transaction in progress.
func IsJournal(key []byte) bool { return kv.IsJournal(key) }

// ParseForm parses the output of Form.String.
func ParseForm(s string) (Form, error) { return kv.ParseForm(s) }

// ParseLevel parses the output of Level.String.
func ParseLevel(s string) (Level, error) { return kv.ParseLevel(s) }

// ParseStyle parses the output of Style.String. If the input is invalid, the error wraps ErrInvalid.
func ParseStyle(s string) (Style, error) { return kv.ParseStyle(s) }

// ParseVersion parses the output of Version.String.
func ParseVersion(s string) (Version, error) { return kv.ParseVersion(s) }

// The values of Granted.Side and Outline.Effort.
const (
	SideUndecided   = kv.SideUndecided
	SideMajority    = kv.SideMajority
	SideMinority    = kv.SideMinority
	EffortUnbounded = kv.EffortUnbounded
	EffortBounded   = kv.EffortBounded
	EffortCheap     = kv.EffortCheap
)
