package node

import (
	"time"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file re-exports package kv, so that programs need to import only this package.

// Client operations and their results. See package kv.
type (
	Op             = kv.Op
	Kind           = kv.Kind
	Condition      = kv.Condition
	Level          = kv.Level
	Form           = kv.Form
	Result         = kv.Result
	Answer         = kv.Answer
	RequestID      = kv.RequestID
	Conflict       = kv.Conflict
	ConditionError = kv.ConditionError
)

// Records, versions and digests. See package kv.
type (
	Version    = kv.Version
	Record     = kv.Record
	Entry      = kv.Entry
	Cursor     = kv.Cursor
	History    = kv.History
	Want       = kv.Want
	Found      = kv.Found
	Summary    = kv.Summary
	Outline    = kv.Outline
	Detail     = kv.Detail
	Unnamed    = kv.Unnamed
	Part       = kv.Part
	PartAnswer = kv.PartAnswer
)

// Elections, replicas and repair. See package kv.
type (
	Ballot          = kv.Ballot
	Member          = kv.Member
	Promise         = kv.Promise
	Granted         = kv.Granted
	Holding         = kv.Holding
	Listing         = kv.Listing
	ClosedError     = kv.ClosedError
	SupersededError = kv.SupersededError
	NotOwnerError   = kv.NotOwnerError
	TakenError      = kv.TakenError
	Repaired        = kv.Repaired
	RepairStatus    = kv.RepairStatus
)

// Lookups and ring membership. See package kv.
type (
	Lookup     = kv.Lookup
	Hop        = kv.Hop
	Style      = kv.Style
	Query      = kv.Query
	Arrival    = kv.Arrival
	Coordinate = kv.Coordinate
	Sighting   = kv.Sighting
	Membership = kv.Membership
)

// Server identity, handshakes and settings. See package kv.
type (
	Identity  = kv.Identity
	ClusterID = kv.ClusterID
	Hello     = kv.Hello
	Greeting  = kv.Greeting
	Candidate = kv.Candidate
	Config    = kv.Config
)

// The dependencies of a server. See package kv.
type (
	Peers      = kv.Peers
	Gatherer   = kv.Gatherer
	Exchanger  = kv.Exchanger
	Confirmer  = kv.Confirmer
	Prompter   = kv.Prompter
	OwnedRange = kv.OwnedRange
	Runtime    = kv.Runtime
	Steadier   = kv.Steadier
	Yielder    = kv.Yielder
	Live       = kv.Live
	Timekeeper = hlc.Timekeeper
	Store      = kv.Store
	Strainer   = kv.Strainer
	StoreStats = kv.StoreStats
	Events     = kv.Events
	Notes      = kv.Notes
	Note       = kv.Note
	NoteKind   = kv.NoteKind
	Stored     = kv.Stored
	Watches    = kv.Watches
)

// Operation kinds, conditions and consistency levels.
const (
	OpGet       = kv.OpGet
	OpPut       = kv.OpPut
	OpDelete    = kv.OpDelete
	OpIncrement = kv.OpIncrement
	OpAppend    = kv.OpAppend
	OpPrepend   = kv.OpPrepend
	OpManifest  = kv.OpManifest
	OpTouch     = kv.OpTouch
	OpTxn       = kv.OpTxn
	Always      = kv.Always
	IfAbsent    = kv.IfAbsent
	IfPresent   = kv.IfPresent
	IfVersion   = kv.IfVersion
	LevelQuorum = kv.LevelQuorum
	LevelOne    = kv.LevelOne
	LevelAll    = kv.LevelAll
)

// The data types of values.
const (
	Plain     = kv.Plain
	Hash      = kv.Hash
	List      = kv.List
	Set       = kv.Set
	SortedSet = kv.SortedSet

	Paged   = kv.Paged
	PagedID = kv.PagedID
)

// The reasons why a conditional operation can be rejected.
const (
	Exists    = kv.Exists
	Missing   = kv.Missing
	Changed   = kv.Changed
	Earlier   = kv.Earlier
	NotNumber = kv.NotNumber
	Overflow  = kv.Overflow
	Chunked   = kv.Chunked
	WrongForm = kv.WrongForm
)

// Limits.
const (
	Forever       = kv.Forever
	MaxTTL        = kv.MaxTTL
	LongestKey    = kv.LongestKey
	LongestValue  = kv.LongestValue
	OutlineArcs   = kv.OutlineArcs
	OutlineHashes = kv.OutlineHashes
)

// Lookup styles and note kinds.
const (
	Iterative = kv.Iterative
	Recursive = kv.Recursive
	NoteSeen  = kv.NoteSeen
	NoteGiven = kv.NoteGiven
	NoteBuilt = kv.NoteBuilt
)

// Errors to test for with errors.Is. Package kv documents each of them.
var (
	ErrAnother        = kv.ErrAnother
	ErrApart          = kv.ErrApart
	ErrClockSkew      = kv.ErrClockSkew
	ErrCondition      = kv.ErrCondition
	ErrConsistency    = kv.ErrConsistency
	ErrCorrupt        = kv.ErrCorrupt
	ErrEncryption     = kv.ErrEncryption
	ErrForgotten      = kv.ErrForgotten
	ErrInvalid        = kv.ErrInvalid
	ErrKeysClosed     = kv.ErrKeysClosed
	ErrMinority       = kv.ErrMinority
	ErrNoNode         = kv.ErrNoNode
	ErrNotSent        = kv.ErrNotSent
	ErrNoRoute        = kv.ErrNoRoute
	ErrNotFilled      = kv.ErrNotFilled
	ErrNotOwner       = kv.ErrNotOwner
	ErrNotReady       = kv.ErrNotReady
	ErrPassedOver     = kv.ErrPassedOver
	ErrRingExists     = kv.ErrRingExists
	ErrSilent         = kv.ErrSilent
	ErrStale          = kv.ErrStale
	ErrStore          = kv.ErrStore
	ErrStoreFull      = kv.ErrStoreFull
	ErrSuperseded     = kv.ErrSuperseded
	ErrTaken          = kv.ErrTaken
	ErrTooManyWatches = kv.ErrTooManyWatches
	ErrUnknown        = kv.ErrUnknown
	ErrUnreachable    = kv.ErrUnreachable
	ErrWrongCluster   = kv.ErrWrongCluster
)

// DefaultConfig returns the settings for a production server.
func DefaultConfig() Config { return kv.DefaultConfig() }

// Elapsed returns the time since a write's first attempt, for Op.Again. It uses the larger of the wall-clock and
// monotonic differences; see kv.Elapsed.
func Elapsed(since, now time.Time) time.Duration { return kv.Elapsed(since, now) }

// NewLive returns a Runtime that uses goroutines and the system clock.
func NewLive() *Live { return kv.NewLive() }

// NewMembership returns the Membership of the given nodes. It returns ErrInvalid if two have the same identifier.
func NewMembership(refs []ring.Ref) (Membership, error) { return kv.NewMembership(refs) }

// NewTimekeeper returns a Timekeeper that follows the system clock until that clock jumps. After a jump, the Timekeeper
// calls the function doubt repeatedly until Timekeeper.Compare is called. That function should schedule a comparison
// with the clocks of other servers, and must not block. The argument most is the tolerated skew between two clocks.
func NewTimekeeper(rt Steadier, most time.Duration, doubt func()) *Timekeeper {
	return hlc.NewTimekeeper(rt, most, doubt)
}

// Txn returns an operation that applies the given operations atomically, so that no reader sees a partial result. They
// may be puts, deletes and touches, each with an optional condition, and gets, which return nothing and only add their
// condition. All keys must have the same {tag}. The error wraps ErrInvalid.
func Txn(parts []Op) (Op, error) { return kv.Txn(parts) }

// MaxTxnBytes returns the limit on the total size of a transaction's keys and values, given Config.MaxValueBytes.
func MaxTxnBytes(maxValueBytes int) int { return kv.MaxTxnBytes(maxValueBytes) }

// IsJournal reports whether key is an internal key that holds the writes of a transaction in progress.
func IsJournal(key []byte) bool { return kv.IsJournal(key) }

// ParseForm parses the output of Form.String.
func ParseForm(s string) (Form, error) { return kv.ParseForm(s) }

// ParseLevel parses the output of Level.String.
func ParseLevel(s string) (Level, error) { return kv.ParseLevel(s) }

// ParseStyle parses the output of Style.String. The error wraps ErrInvalid.
func ParseStyle(s string) (Style, error) { return kv.ParseStyle(s) }

// ParseVersion parses the output of Version.String.
func ParseVersion(s string) (Version, error) { return kv.ParseVersion(s) }
