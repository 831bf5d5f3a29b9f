package kv

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/live"
	"github.com/chordkv/chord/ring"
)

// Peers makes RPCs to other servers. Every method blocks until it has a response or an error, or until ctx ends. If an
// error wraps ErrUnreachable, ErrNoNode or ErrNotReady, the caller should treat the node as failed. Any other error
// came from a live node. Arguments and results are copied, so the two sides share no memory.
//
// An RPC to the server's own address must work.
type Peers interface {
	// Neighbors atomically reads a node's predecessor and successor list.
	Neighbors(ctx context.Context, to ring.Ref) (ring.View, error)
	// Notify tells a node that from may be its predecessor.
	Notify(ctx context.Context, to, from ring.Ref) error
	// Changed tells a node that the neighbors of from, which may be its successor, have changed, so it should
	// stabilize.
	Changed(ctx context.Context, to, from ring.Ref) error
	// Route asks a node for the next hops toward id, excluding the nodes in avoid, which did not respond to the caller.
	// If to.ID is zero, any virtual node of the server at to.Addr responds, so a server can join a ring when it knows
	// only an address.
	Route(ctx context.Context, to ring.Ref, id ring.ID, avoid []ring.ID) (ring.Step, error)
	// Forward passes a recursive query to a node, which acknowledges it immediately.
	Forward(ctx context.Context, to ring.Ref, q Query) error
	// Arrived delivers the response to a recursive query to the originating server at to.Addr.
	Arrived(ctx context.Context, to ring.Ref, a Arrival) error

	// Grant asks a replica to promise a ballot for the given non-overlapping key ranges, and so to reject older ballots
	// there from now on. The replica responds once every write that it accepted earlier is stored. The response lists the
	// replica's promises and the digests of its records for those key ranges, in the order requested. With the zero
	// ballot, Grant only reads that state and promises nothing. If to.Birth is 0, the request is for whichever replica is
	// at the address.
	//
	// If the replica has promised a newer ballot anywhere in arcs, Grant promises nothing and returns a
	// SupersededError. It returns ErrAnother if a different replica is at the address.
	Grant(ctx context.Context, to Member, ballot Ballot, arcs []ring.Arc) (Granted, error)
	// Settle tells a replica the outcome of an election by giving it promises to store. They must all have the same
	// Settled ballot, and by storing them the replica also promises that ballot. A promise with Filled set declares that
	// the replica's data is in sync with the owner's. A promise without Filled only tells the replica which servers are in
	// the replica set. Settle returns once the promises are durable. It returns the same errors as Grant.
	Settle(ctx context.Context, to Member, promises []Promise) error

	// Apply sends records to a replica on behalf of the owner with ballot by. All records must be in that ballot's key
	// ranges. Apply returns, for each record, the version that the replica holds for the key afterward.
	//
	// If replaces is nil, the replica durably stores each record that is newer than its own. Only a replica that is in
	// sync with the owner (Promise.Filled) accepts this form.
	//
	// Otherwise the owner is bringing a replica in sync, and replaces has one version per record. The replica stores a
	// record only if it holds exactly that version (zero for none), even if that version is newer. A record with a key
	// but no Version removes the given version.
	//
	// Nothing is stored if the error is ErrAnother, ErrClockSkew, or, when the replica rejects the ballot for any
	// record, a SupersededError or ErrNotFilled. Apply can also fail with ErrNotReady or a store error.
	Apply(ctx context.Context, to Member, by Ballot, records []Record, replaces []Version) ([]Version, error)
	// Fetch reads records from a replica. It returns one Found for each Want, in order, but stops once the response
	// reaches Config.BatchBytes. The response always covers at least the first Want, and the caller must ask again for the
	// rest.
	//
	// With a non-zero ballot, Fetch checks the ballot as Apply does when replaces is nil, and responds only once the
	// versions that it reports are durable.
	Fetch(ctx context.Context, to Member, by Ballot, wants []Want) ([]Found, error)
	// Digest summarizes the records that the server stores in each key range.
	Digest(ctx context.Context, to ring.Ref, arcs []ring.Arc) ([]Summary, error)
	// Outline returns a list of hashes for each key range, from which the caller can tell where two replicas differ; see
	// the type Outline. It accepts at most OutlineArcs ranges, and detail may request at most OutlineHashes records in
	// total.
	Outline(ctx context.Context, to ring.Ref, arcs []ring.Arc, detail Detail) ([]Outline, error)
	// Name looks up the keys and versions of records that the caller knows only by their hashes from Outline. It accepts
	// at most OutlineHashes hashes in total, and omits records that are no longer stored.
	Name(ctx context.Context, to ring.Ref, unnamed []Unnamed) ([]Entry, error)
	// List returns up to limit entries of a key range in ring order, starting after the cursor. Fewer than limit
	// entries mean that the range is exhausted.
	List(ctx context.Context, to ring.Ref, arc ring.Arc, from Cursor, limit int) ([]Entry, error)

	// Do executes a client operation on the node that owns its key. Any other node returns a NotOwnerError, which may
	// name the owner.
	Do(ctx context.Context, to ring.Ref, op Op) (Result, error)
}

// Live is the Runtime of a real server.
type Live = live.Runtime

// NewLive returns a Runtime that uses goroutines and the system clock.
func NewLive() *Live { return live.New() }

// Runtime provides time, randomness and concurrency. A real server uses goroutines and the system clock (NewLive), and
// the simulator uses coroutines and virtual time.
type Runtime interface {
	// Now returns the wall clock, which may jump.
	Now() time.Time
	// Uint64 returns a uniformly random number.
	Uint64() uint64
	// Go runs f concurrently. It must not run f on the caller's task before it returns.
	Go(f func())
	// AfterFunc runs f concurrently after d. The returned function cancels f if it has not started.
	AfterFunc(d time.Duration, f func()) (stop func())
	// Sleep waits for d. If ctx ends first, it returns ctx's error.
	Sleep(ctx context.Context, d time.Duration) error
	// Await calls begin with a wake function, and blocks until some task calls wake. If ctx ends first, it returns
	// ctx's error.
	Await(ctx context.Context, begin func(wake func())) error
	// WithTimeout is context.WithTimeout on this runtime's clock.
	WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
	// Gather runs call(0) through call(n-1) concurrently and passes each result to done, serially on the caller's task,
	// until done returns true or all calls have finished. Calls that are still in flight then run to completion, but their
	// results are discarded, and the caller must not read what they write. If the function meanwhile is not nil, it runs
	// on the caller's task once the calls have started. If meanwhile returns true, Gather returns at once.
	Gather(n int, call func(i int) error, meanwhile func() (enough bool), done func(i int, err error) (enough bool))
}

// Steadier is a Runtime that also has a monotonic clock for measuring durations. With any other Runtime, the wall clock
// is used for durations too.
type Steadier interface {
	Runtime
	Steady() time.Time
}

// Yielder is a Runtime that controls how tasks interleave. A task calls Yield, with no lock held, before each access to
// a virtual node's shared state, and Yield may run other tasks.
type Yielder interface {
	Runtime
	Yield()
}

// Store holds a server's records, ordered by ring position. It is safe for concurrent use. Errors wrap ErrStore,
// ErrCorrupt or ErrStoreFull. After ErrStoreFull, the call has stored nothing.
//
// Version, Apply, Replace and List treat a corrupt record as absent, so Apply and Replace overwrite it. Digest does the
// same once any call has tried to read the record.
//
// The caller supplies each key's ring position. A zero position stands for the SHA-256 of the key.
type Store interface {
	// GetAt returns the value or tombstone of the key at a ring position. ok is false if there is neither. The record
	// may come from an Apply or Replace that has not returned yet, and so may not be durable. After a failed sync,
	// GetAt and VersionAt must return errors.
	GetAt(at ring.ID, key []byte) (r Record, ok bool, err error)
	// VersionAt returns the version of a key's record, or zero if there is none.
	VersionAt(at ring.ID, key []byte) (Version, error)
	// Get is GetAt for a key that is placed by SHA-256.
	Get(key []byte) (r Record, ok bool, err error)
	// Version is VersionAt for a key that is placed by SHA-256.
	Version(key []byte) (Version, error)
	// Apply durably stores each record that is newer than the stored record for its key. It returns, for each record,
	// the version that is stored afterward. A call may contain several records for one key.
	Apply(records []Record) ([]Version, error)
	// Replace durably stores each record whose key currently has exactly the given version (zero for none), and reports
	// which records it stored. It processes records in order, so a record may replace an earlier one from the same
	// call.
	Replace(records []Record, stored []Version) ([]bool, error)
	// Drop removes each record that still has the version in its entry, and returns the number removed.
	Drop(entries []Entry) (int, error)
	// Expire turns records into tombstones if their Expires is earlier than the given time, in Unix milliseconds. They
	// lose their values and keep everything else, including the version. Expire processes up to limit records, oldest
	// first, and returns their keys. Fewer than limit keys mean that none are left. A crash may restore some of the
	// values.
	Expire(before int64, limit int) (keys [][]byte, err error)
	// Tombstones returns up to limit tombstones whose Version.Time is earlier than the given time, ordered by Version.Time
	// and then by ring position. To continue a listing, pass its last entry as behind; an entry without a key starts from
	// the beginning. Fewer than limit entries mean that none are left. Everything returned is durable.
	Tombstones(before uint64, behind Entry, limit int) ([]Entry, error)
	// List returns up to limit entries of a key range in ring order, starting after the cursor. Fewer than limit
	// entries mean that the range is exhausted. Everything returned is durable.
	List(arc ring.Arc, from Cursor, limit int) ([]Entry, error)
	// Digest summarizes the records in each key range. Everything summarized is durable.
	Digest(arcs []ring.Arc) ([]Summary, error)
	// Lost returns the key ranges that may be missing records because of corruption. A range appears here before List,
	// Digest or Version omits any of its records. Until Refilled is called for the range, Get returns ErrCorrupt for any
	// key in it that is not found.
	Lost() []ring.Arc
	// Refilled durably records that a range from Lost is complete again. It returns ErrCorrupt while a record in the
	// range is still unreadable.
	Refilled(arc ring.Arc) error
	// Writable returns the error with which Apply would fail for lack of space, or nil. An owner checks it before
	// sending a write to any replica.
	Writable() error
	// Deletable is like Writable for a delete, which a full store may still accept because it frees space.
	Deletable() error
	// Birth returns the number last passed to SetBirth, which distinguishes this replica from earlier replicas on the same
	// server; see Member. It is 0 for a new store, and for a store that may have lost promises because it was restored
	// from a backup or its promises are corrupt.
	Birth() uint64
	// SetBirth starts the store's life as a new replica: it durably stores the number that Birth returns, and drops all
	// promises. From then on, the store is trusted to keep its promises.
	SetBirth(birth uint64) error
	// Deeds returns the stored promises (Deed is the former name of Promise), ordered by the ends of their key ranges.
	Deeds() ([]Promise, error)
	// SetDeeds updates the stored promises atomically. A promise is identified by the position at which its key range
	// ends. SetDeeds first removes the promises at the positions listed in gone, and then stores the given promises,
	// replacing any at the same positions. When SetDeeds returns, this change and all earlier writes are durable, even if
	// the store normally delays its syncs. An in-memory store loses its promises along with its records when the server
	// stops.
	SetDeeds(gone []ring.ID, promises []Promise) error
	// Stats returns approximate statistics without scanning the store.
	Stats() StoreStats
	// Close releases all resources. The store must not be used afterward.
	Close() error
}

// Strainer is a Store that can report that it is full or slow.
type Strainer interface {
	Store
	// Strained returns nil if the store is healthy. Otherwise the error wraps ErrStoreFull or describes the disk's
	// recent latency. Neither a single slow write nor a busy CPU counts as strain. Strained never blocks.
	Strained() error
}

// Prompter is a Store that can report whether its methods block on disk I/O.
type Prompter interface {
	Store
	// Prompt reports whether the store's methods never block on disk I/O.
	Prompt() bool
}

// StoreStats describes a store.
type StoreStats struct {
	Records    int64 // tombstones included
	Tombstones int64
	Expiring   int64 // values with an expiry, including expired values that are still stored
	DiskBytes  int64 // 0 for an in-memory store
	FreeBytes  int64 // free space on the file system; 0 for an in-memory store

	// MemoryBytes is the memory that records use, including the records of other servers in the same program that share
	// the limit. The store rejects client writes once it reaches MemoryLimit. Both are 0 for a store on disk or without
	// a limit.
	MemoryBytes, MemoryLimit int64
}
