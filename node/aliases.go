package node

import (
	"time"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// The words of package kv, for programs that import this package alone.

// Operations of clients, and their results.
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

// Records, and what tells them apart.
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

// Owners, members, and what they tell each other.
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

// The ring.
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

// Processes, and how they introduce themselves.
type (
	Identity  = kv.Identity
	ClusterID = kv.ClusterID
	Hello     = kv.Hello
	Greeting  = kv.Greeting
	Candidate = kv.Candidate
	Config    = kv.Config
)

// What a process needs from outside.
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

// The kinds of operation, their conditions and levels.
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

// The forms of values.
const (
	Plain     = kv.Plain
	Hash      = kv.Hash
	List      = kv.List
	Set       = kv.Set
	SortedSet = kv.SortedSet

	Paged   = kv.Paged
	PagedID = kv.PagedID
)

// Why a condition does not hold.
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

// The styles of lookups, and the kinds of notes.
const (
	Iterative = kv.Iterative
	Recursive = kv.Recursive
	NoteSeen  = kv.NoteSeen
	NoteGiven = kv.NoteGiven
	NoteBuilt = kv.NoteBuilt
)

// What callers can test for with errors.Is.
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

// DefaultConfig returns the settings of a production node.
func DefaultConfig() Config { return kv.DefaultConfig() }

// Elapsed returns how long ago a write was sent, for Op.Again. Both times have the readings of two clocks, as those
// of time.Now have. The wall clock is set now and then, and the monotonic one stands still while the machine sleeps,
// so Elapsed returns the longer time of the two. If a write is taken for older than it is, its outcome is unknown at
// worst; if it is taken for younger, it could take effect twice.
func Elapsed(since, now time.Time) time.Duration { return kv.Elapsed(since, now) }

// NewLive returns a Runtime on goroutines.
func NewLive() *Live { return kv.NewLive() }

// NewMembership returns the membership of the given nodes. Errors: ErrInvalid if two have the same identifier.
func NewMembership(refs []ring.Ref) (Membership, error) { return kv.NewMembership(refs) }

// NewTimekeeper returns a Timekeeper that follows the wall clock until that jumps. Whenever the wall clock has
// jumped since the last comparison, the Timekeeper calls doubt, which should have the clocks compared again: see
// Timekeeper.Compare. It calls doubt often, and doubt must not wait. most is how much two clocks may differ.
func NewTimekeeper(rt Steadier, most time.Duration, doubt func()) *Timekeeper {
	return hlc.NewTimekeeper(rt, most, doubt)
}

// Txn returns the operation that carries out others on keys with one {tag} together: all of them, or none, and
// nobody sees some keys changed and others not. They are puts, deletes and touches, each with its condition, and gets,
// of which only the condition counts. Errors: ErrInvalid.
func Txn(parts []Op) (Op, error) { return kv.Txn(parts) }

// MaxTxnBytes is how many bytes the values of an OpTxn may have together, if a single one may have most.
func MaxTxnBytes(maxValueBytes int) int { return kv.MaxTxnBytes(maxValueBytes) }

// IsJournal reports whether a key is the ring's own: what several keys become is noted there while they change.
func IsJournal(key []byte) bool { return kv.IsJournal(key) }

// ParseForm reads what Form.String writes.
func ParseForm(s string) (Form, error) { return kv.ParseForm(s) }

// ParseLevel reads what Level.String writes.
func ParseLevel(s string) (Level, error) { return kv.ParseLevel(s) }

// ParseStyle reads what Style.String writes. Error: ErrInvalid.
func ParseStyle(s string) (Style, error) { return kv.ParseStyle(s) }

// ParseVersion reads what Version.String writes.
func ParseVersion(s string) (Version, error) { return kv.ParseVersion(s) }
