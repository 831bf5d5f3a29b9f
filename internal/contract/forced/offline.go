package forced

import (
	"context"
	"errors"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Copy is what a peer needs to work offline: its replica's records, whether or not it is still a replica, and its clock.
// No method changes the replica or calls another server. See docs/decisions/0068-working-offline.md.
type Copy interface {
	// Offline reports whether the peer has kv.Config.WorkOffline, and has lacked a quorum for some of its keys for
	// kv.Config.ForgetDead. That includes a former member that has not found its ring since its start.
	Offline() bool
	// AtRisk reports whether the peer has kv.Config.WorkOffline, is a member of its ring, and is still trying to win
	// some of its keys. A member works offline only after such a period.
	AtRisk() bool
	// Missing returns the sorted addresses of the replicas whose absence leaves the peer without a quorum.
	Missing() []string
	// LacksQuorum reports whether the peer is a replica at a ring position, and half or more of the replicas there are
	// Missing. Only the owner knows for certain, so false proves nothing.
	LacksQuorum(at ring.ID) bool

	// Check validates an operation, and returns the ring position of its key.
	Check(op *kv.Op) (ring.ID, error)
	// Read returns the peer's record of a key, which is zero if the key was missing. It returns ErrNoCopy if the peer
	// cannot tell.
	Read(at ring.ID, key []byte) (kv.Record, error)
	// List is like kv.Store.List. It returns ErrNoCopy unless the peer has a copy of the whole key range.
	List(arc ring.Arc, from kv.Cursor, limit int) ([]kv.Entry, error)
	// Full reports whether the replica's store refuses writes.
	Full() bool
	// Records lists the replica's store, including the key ranges of which the peer has no complete copy.
	Records() Lister
	// Covers reports whether the peer has a copy of any part of a key range, or would get one if it had a quorum.
	Covers(arc ring.Arc) bool
	// Forced reports whether the peer knows of a forced election in the history of a ring position.
	Forced(at ring.ID) bool
	// Origin returns the Version.Origin of the peer's offline writes.
	Origin() uint64
	// Others returns the addresses of the other servers that the peer remembers.
	Others() []string
	// Visible returns a record as a read must see it, which is as a tombstone if it has expired.
	Visible(r kv.Record) kv.Record
	// NextVersion returns the version for a write that replaces the given one, unless its kv.Op.Deadline has passed.
	// The argument previous is the Version.Time of the peer's last offline write. The replica's clock does not advance.
	// A write with a TTL fails with kv.ErrClockSkew if the clock is known to be slow, because it would expire early.
	NextVersion(ctx context.Context, after kv.Version, previous uint64, op *kv.Op) (Stamp, error)
	// Now returns the time by which values expire.
	Now() time.Time
	// Correction returns the milliseconds to add to an expiry that was Stamp.Unconfirmed, given the version of its write. It
	// reports false while the ring's time is unknown.
	Correction(v kv.Version) (millis int64, known bool)
	// Present returns a version with the ring's time that is newer than after, and durably advances the replica's clock to
	// it. It fails with kv.ErrClockSkew if that time is unknown, or if after lies in the future.
	Present(after kv.Version) (kv.Version, error)
}

// Stamp holds the times of an offline write.
type Stamp struct {
	Version     kv.Version
	Expires     int64
	Unconfirmed bool // Expires is the end of a TTL that counts from a clock which no other peer has checked
}

// offlineMark is the end of the Version.Origin of an offline write.
const offlineMark, offlineMarkBits = 0x0ff11e, 1<<24 - 1

// OfflineOrigin returns the Version.Origin of a server's offline writes, given that of its clock. The two must differ, by
// more than SameWrite ignores, because neither kind of version knows of the other.
func OfflineOrigin(origin uint64) uint64 { return (origin^1<<63)&^offlineMarkBits | offlineMark }

// IsOffline reports whether a version has an OfflineOrigin.
func IsOffline(v kv.Version) bool { return v.Origin&offlineMarkBits == offlineMark }

// ErrNoCopy means that a peer has no complete copy of a key range.
var ErrNoCopy = errors.New("this peer has no copy of these keys")

// Author returns the first three bytes of the ID of the server that has assigned a version, offline or not.
func Author(v kv.Version) uint64 {
	if IsOffline(v) {
		v.Origin ^= 1 << 63
	}
	return v.Origin >> 40
}
