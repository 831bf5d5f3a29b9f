package forced

import (
	"context"
	"errors"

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
	// Visible returns a record as a read must see it, which is as a tombstone if it has expired.
	Visible(r kv.Record) kv.Record
	// NextVersion returns the version for a write that replaces the given one, unless its kv.Op.Deadline has passed.
	NextVersion(ctx context.Context, after kv.Version, deadline int64) (kv.Version, error)
}

// ErrNoCopy means that a peer has no complete copy of a key range.
var ErrNoCopy = errors.New("this peer has no copy of these keys")
