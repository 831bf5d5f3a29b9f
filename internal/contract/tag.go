package contract

import (
	"time"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/node/kv"
)

// OwnerTag is the kv.Tag that the owner of a hash tag passes to its Runner. A Runner also gets plain tags, when the
// server that has received a command runs it by compare-and-set.
type OwnerTag interface {
	kv.Tag
	// Age returns the time since the first attempt of one of the programs that the Runner was given.
	Age(program int) time.Duration
	// Writer returns the kv.Op.Writer of one of those programs.
	Writer(program int) uint64
	// Events returns the list for the keyspace events of the programs, or nil if nobody wants them.
	Events() *feed.Events
	// NextVersion returns a version for a key that is newer than any before. The batch must write the key, and that write
	// gets the version from the last call. A reply can thus contain the version of its own write.
	NextVersion(key []byte) (kv.Version, error)
	// Expiry returns the kv.Record.Expires that the owner would give to a write with that version.
	Expiry(op *kv.Op, version kv.Version) int64
	// Yield lets the owner's other tags continue. The Runner calls it before it waits for anything but the tag.
	Yield()
	// ReadAhead announces n keys that the Runner will probably get. A key may be nil.
	ReadAhead(n int, keyAt func(i int) []byte)
	// Forget reports that the Runner no longer holds, or charges for, the value that Get has returned for a key.
	Forget(key []byte)
	// SomePages is like Pages, but executes no further operation once it has read more than maxBytes from the local
	// store. It answers at least one.
	SomePages(ops []kv.Op, maxBytes int) []kv.Answer
	// WriteJournaled waits until the stores have all keys of the previous batch. Get does not need that, but a listing
	// does.
	WriteJournaled() error
	// CountOthers returns the number of keys in a single-shard database, apart from the given ones. The Runner calls it
	// after WriteJournaled.
	CountOthers(db int, keys [][]byte) (int64, error)
	// KeepsDeletes implements redis.Deletes.
	KeepsDeletes(key []byte) bool
	// MayBeTorn reports whether a forced election may have lost pages of the collection with this head, which a replay
	// can still bring back. The Runner must verify such a collection before it changes it. Otherwise the torn collection
	// would outrank the intact one.
	MayBeTorn(head kv.Version) bool
	// LaterPages returns a function like Pages for the cleanup after a batch, or nil if any server may execute that. The
	// function fails once another server has owned the tag. On a peer, that owner may continue another history, whose
	// collection still uses the pages that this batch has dropped.
	LaterPages() func(ops []kv.Op) []kv.Answer
	// FreePages offers the owner the pages of a collection whose head a committed batch has replaced. A peer takes them
	// over, for the same reason. If the result is false, the Runner must have them deleted.
	FreePages(key, head []byte) bool

	// MayOverdraw implements redis.Reserve.
	MayOverdraw(key []byte) bool
	// Reservation returns the error with which the Runner has asked the first program to wait for memory, or nil.
	Reservation() error
}

// OwnerOf returns nil unless a tag comes directly from its owner.
func OwnerOf(t kv.Tag) OwnerTag {
	owner, _ := t.(OwnerTag)
	return owner
}
