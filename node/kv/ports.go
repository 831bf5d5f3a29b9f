package kv

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/live"
	"github.com/chordkv/chord/ring"
)

// Peers makes RPCs to other servers. Every method blocks until it has a response or an error, or until ctx ends.
// Arguments and results are copied, so the caller and the callee share no memory.
//
// If an error wraps ErrUnreachable, ErrNoNode or ErrNotReady, the caller should treat the called node as failed. Any
// other error means that the node is alive.
//
// An implementation must support RPCs to the server's own address.
//
// This interface does not grow. Chord's own transports implement its extension in internal/contract.
type Peers interface {
	// Neighbors atomically reads a node's predecessor and successor list.
	Neighbors(ctx context.Context, to ring.Ref) (ring.View, error)
	// Notify tells a node that another node may be its predecessor. The first Ref is the recipient, and the second Ref is
	// the possible predecessor.
	Notify(ctx context.Context, to, from ring.Ref) error
	// Changed notifies a node that the neighbors of another node have changed. The first Ref is the recipient. The
	// second Ref is the node whose neighbors have changed, and may be the recipient's successor. The notification asks
	// the recipient to run a stabilization round, which refreshes its successor list.
	Changed(ctx context.Context, to, from ring.Ref) error
	// Route asks a node for the next hops toward the given ring position. The last argument lists the nodes that did
	// not respond to the caller, and the result excludes those nodes.
	//
	// If the recipient's ID is zero, any virtual node of the server at the recipient's address may respond. This lets a
	// server join a ring when it knows only an address.
	Route(ctx context.Context, to ring.Ref, id ring.ID, avoid []ring.ID) (ring.Step, error)
	// Forward passes a recursive query to a node, which acknowledges it immediately.
	Forward(ctx context.Context, to ring.Ref, q Query) error
	// Arrived delivers the response of a recursive lookup to the server that started the lookup.
	Arrived(ctx context.Context, to ring.Ref, a Arrival) error

	// Grant requests a replica's vote in the election of an owner, like the prepare request in Paxos. The ballot
	// identifies the election. By voting, the replica promises to reject older ballots for the given key ranges from
	// then on. The ranges must not overlap.
	//
	// The replica responds once it has stored every write that it accepted earlier. For each range, in the order
	// requested, the response contains the replica's election state (see Promise) and a digest of the replica's
	// records.
	//
	// If the ballot is zero, Grant only reads the replica's state, and the replica promises nothing. If the recipient's
	// generation ID (Member.Birth) is 0, any replica at the recipient's address may respond.
	//
	// If the replica has promised a newer ballot for any part of the ranges, it promises nothing, and Grant returns a
	// SupersededError. Grant returns ErrAnother if a different replica is at the address.
	Grant(ctx context.Context, to Member, ballot Ballot, arcs []ring.Arc) (Granted, error)
	// Settle sends the result of an election to a replica, and returns once the replica has stored the result durably.
	// The result consists of one Promise (a record of election state) for each key range. The Settled field of every
	// Promise must hold the election's ballot. By storing the result, the replica also promises to reject older
	// ballots.
	//
	// A Promise whose Filled field is set declares that the replica's data is in sync with the owner's. A Promise whose
	// Filled field is zero only tells the replica which servers are in the replica set.
	//
	// Settle returns the same errors as Grant. It also returns ErrNotFilled if the Filled field is set, but the replica
	// has not promised that ballot through Grant.
	Settle(ctx context.Context, to Member, promises []Promise) error

	// Apply sends records from the owner of a key range to a replica. For each record, it returns the version that the
	// replica holds for that key afterward. The request carries the ballot with which the owner was elected, and every
	// record must lie in a key range that the owner won in that election.
	//
	// For a normal write, pass nil as the last argument. The replica then durably stores each record that is newer than
	// its own record for the key. The replica accepts a normal write only if it is in sync with the owner; see
	// Promise.Filled.
	//
	// To bring a replica in sync, pass one expected version per record as the last argument. Each write is then a
	// compare-and-swap: the replica stores records[i] only if its current version of the key equals replaces[i]. An
	// expected version of zero means that the replica must have no record for the key. The new record may be older than
	// the record that it replaces. If records[i] has a key but no version, the replica removes its record instead. A
	// record that is newer than its expected version also replaces any other older record.
	//
	// If the replica rejects the ballot for any record, the error is a SupersededError or ErrNotFilled, and nothing is
	// stored. The errors ErrAnother and ErrClockSkew also mean that nothing was stored. Apply can also fail with
	// ErrNotReady or a store error.
	Apply(ctx context.Context, to Member, by Ballot, records []Record, replaces []Version) ([]Version, error)
	// Fetch reads records from a replica. It returns one result for each requested key, in order. If the size of the
	// response reaches Config.BatchBytes, the replica omits the remaining keys, and the caller must request those keys
	// again. The response always contains at least one result.
	//
	// The ballot identifies the election that made the caller the owner of the keys. If the ballot is not zero, the
	// replica first checks that the caller is still the owner, as it does for a normal write in Apply. In that case,
	// the replica also delays its response until the versions that it reports are durable.
	Fetch(ctx context.Context, to Member, by Ballot, wants []Want) ([]Found, error)
	// Digest summarizes the records that the server stores in each key range.
	Digest(ctx context.Context, to ring.Ref, arcs []ring.Arc) ([]Summary, error)
	// Outline returns hashes of the server's records in each key range. The caller compares the hashes with its own to
	// find where the two replicas differ; see the type Outline. One call may ask for at most OutlineArcs ranges, and for
	// at most OutlineHashes record hashes in total. If the Detail comes unchanged from a Process, the result may cover
	// only a prefix of the ranges, and must be returned unchanged.
	Outline(ctx context.Context, to ring.Ref, arcs []ring.Arc, detail Detail) ([]Outline, error)
	// Name translates record hashes into the keys and versions of those records. The hashes come from an earlier call
	// of Peers.Outline. One call accepts at most OutlineHashes hashes in total. The result omits records that are no
	// longer stored.
	Name(ctx context.Context, to ring.Ref, unnamed []Unnamed) ([]Entry, error)
	// List returns one page of the keys and versions in a key range, in ring order, starting after the cursor. The limit
	// argument is the page size. A shorter page is the last page.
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
	// Go runs f concurrently, like a go statement. Go must not call f synchronously.
	Go(f func())
	// AfterFunc runs f concurrently after d. The returned function cancels f if it has not started.
	AfterFunc(d time.Duration, f func()) (stop func())
	// Sleep waits for d. If ctx ends first, it returns ctx's error.
	Sleep(ctx context.Context, d time.Duration) error
	// Await blocks the calling task until another task wakes it. Before it blocks, Await calls its callback argument
	// with a wake function. The callback should hand the wake function to the other task, which calls it to end the
	// wait. If ctx ends first, Await returns ctx's error.
	Await(ctx context.Context, begin func(wake func())) error
	// WithTimeout is context.WithTimeout on this runtime's clock.
	WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
	// Gather runs call(0) through call(n-1) concurrently and collects their results. It passes the results one at a
	// time to the callback named "done", which runs on the caller's task. Gather returns as soon as that callback
	// returns true, or when all n calls have finished.
	//
	// Calls that are still in flight when Gather returns run to completion, but their results are discarded. The caller
	// must not read anything that those calls write.
	//
	// If whileWaiting is not nil, Gather runs it on the caller's task once the calls have started. If whileWaiting returns
	// true, Gather returns at once.
	Gather(n int, call func(i int) error, whileWaiting func() (enough bool), done func(i int, err error) (enough bool))
}

// Steadier is a Runtime that also has a monotonic clock, which a server uses to measure durations. If a Runtime does
// not implement Steadier, the server measures durations with the wall clock.
type Steadier interface {
	Runtime
	// Steady returns the current reading of the monotonic clock.
	Steady() time.Time
}

// Yielder is a Runtime that controls how concurrent tasks interleave.
type Yielder interface {
	Runtime
	// Yield gives the Runtime a chance to run other tasks. A task calls Yield before each access to a virtual node's
	// shared state. The task holds no lock during the call.
	Yield()
}

// Store holds a server's records, ordered by ring position. It is safe for concurrent use. Errors wrap ErrStore,
// ErrCorrupt or ErrStoreFull. A call that fails with ErrStoreFull has stored nothing.
//
// The methods Version, Apply, Replace and List treat a corrupt record as absent, so a write overwrites a corrupt
// record. The Digest method includes a corrupt record in its summary until another method has read the record and
// detected the corruption.
//
// The caller supplies each key's ring position. If the position is zero, the store uses the SHA-256 hash of the key.
//
// This interface does not grow. Chord's own stores implement its extension in internal/contract.
type Store interface {
	// GetAt returns the record for a key, given the key and its ring position. The record is a value or a tombstone. If
	// the key has no record, ok is false.
	//
	// The record may not be durable yet, because it may come from a call of Apply or Replace that is still in progress.
	// After a disk sync has failed, GetAt and VersionAt must return errors.
	GetAt(at ring.ID, key []byte) (r Record, ok bool, err error)
	// VersionAt returns the version of a key's record, or zero if there is none.
	VersionAt(at ring.ID, key []byte) (Version, error)
	// Get is like GetAt, but uses the SHA-256 hash of the key as the ring position.
	Get(key []byte) (r Record, ok bool, err error)
	// Version is like VersionAt, but uses the SHA-256 hash of the key as the ring position.
	Version(key []byte) (Version, error)
	// Apply durably stores each record that is newer than its key's stored record. For each record, it returns the
	// key's resulting version. Several records may have the same key. The caller reuses the slice after the call.
	Apply(records []Record) ([]Version, error)
	// Replace performs a durable compare-and-swap for each record. It writes records[i] only if the key's current version
	// equals expected[i]. If expected[i] is zero, the key must have no record. The result reports which records were
	// written. Records are processed in order, so a record may replace an earlier record from the same call.
	Replace(records []Record, expected []Version) ([]bool, error)
	// Drop removes the records that the entries identify, and returns the number removed. It skips a record whose version
	// no longer matches the entry.
	Drop(entries []Entry) (int, error)
	// Expire turns expired records into tombstones, and returns their keys. The first argument is the cutoff time in
	// Unix milliseconds. A record has expired if Record.Expires is earlier than the cutoff. The tombstone keeps
	// everything except the value, so the version does not change.
	//
	// Expire processes the oldest records first, and stops when it reaches the given limit. If it returns fewer keys
	// than the limit, no expired records are left. The change is not necessarily durable: after a crash, some of the
	// new tombstones may be expired records again.
	Expire(before int64, limit int) (keys [][]byte, err error)
	// Tombstones returns one page of the tombstones whose Version.Time is earlier than the given time. The limit argument
	// is the page size. The entries are ordered by Version.Time and then by ring position. All listed tombstones are
	// durable.
	//
	// To start a listing, pass an entry without a key as the cursor. To get the next page, pass the last entry of the
	// previous page. A page with fewer entries than the limit is the last page.
	Tombstones(before uint64, cursor Entry, limit int) ([]Entry, error)
	// List returns one page of the keys and versions in a key range, in ring order, starting after the cursor. The limit
	// argument is the page size. A shorter page is the last page. All listed records are durable.
	List(arc ring.Arc, from Cursor, limit int) ([]Entry, error)
	// Digest summarizes the records in each key range. All summarized records are durable.
	Digest(arcs []ring.Arc) ([]Summary, error)
	// Lost returns the key ranges that may be missing records because of corruption. If a key in one of these ranges
	// has no record, Get returns ErrCorrupt instead of reporting that the key does not exist. A range stays in the list
	// until the Refilled method is called for it.
	//
	// When the store finds a corrupt record, it must first add the record's range to this list. Only then may the
	// methods List, Digest and Version treat the record as absent.
	Lost() []ring.Arc
	// Refilled tells the store that the missing records of a key range have been restored from other replicas. The store
	// durably removes the range from the list that [Store.Lost] returns. If a record in the range is still unreadable,
	// Refilled returns ErrCorrupt.
	Refilled(arc ring.Arc) error
	// Writable reports whether the store has space for writes. It returns nil if there is space. Otherwise it returns the
	// error that Apply would return. An owner calls Writable before it sends a write to any replica.
	Writable() error
	// Deletable is like Writable, but for deletes. A full store may still accept deletes, because they free space.
	Deletable() error
	// Birth returns the replica's generation ID, which is the number last passed to SetBirth. The ID distinguishes this
	// replica from earlier replicas on the same server; see Member.
	//
	// The ID is 0 for a new store. It is also 0 if the store may have lost its election state (see Promise). That
	// happens when the store is restored from a backup, or when the stored election state is corrupt.
	Birth() uint64
	// SetBirth initializes the store as a new replica. It durably stores the given generation ID, which the Birth
	// method then returns. It also drops the stored election state (see Promise). The store must never lose any
	// election state that is written after this call.
	SetBirth(birth uint64) error
	// Deeds returns the replica's stored election state, which consists of one Promise for each key range. The promises
	// are ordered by the end positions of their ranges. Deed is the former name of Promise.
	Deeds() ([]Promise, error)
	// SetDeeds atomically updates the replica's stored election state, which consists of one Promise for each key
	// range. A promise is identified by the end position of its range. SetDeeds first deletes the promises whose end
	// positions are listed in the first argument. It then stores the promises in the second argument, each of which
	// replaces any stored promise with the same end position.
	//
	// When SetDeeds returns, the update and all earlier writes are durable, even if the store normally delays its disk
	// syncs. An in-memory store is exempt: it loses both its promises and its records when the server stops.
	SetDeeds(remove []ring.ID, promises []Promise) error
	// Stats returns approximate statistics without scanning the store.
	Stats() StoreStats
	// Close releases all resources. The store must not be used afterward.
	Close() error
}

// Strainer is a Store with a health check, which reports whether the store is full or slow.
type Strainer interface {
	Store
	// Strained is the store's health check. It returns an error if the store is full or slow, and nil if the store is
	// healthy. For a full store, the error wraps ErrStoreFull. For a slow store, the error describes the disk's recent
	// latency. A single slow write or a busy CPU does not make a store count as slow. Strained never blocks.
	Strained() error
}

// Prompter is a Store that can report whether its methods block on disk I/O.
type Prompter interface {
	Store
	// Prompt reports whether the store is non-blocking, which means that its methods never wait for disk I/O.
	Prompt() bool
}

// StoreStats describes a store.
type StoreStats struct {
	Records    int64 // tombstones included
	Tombstones int64
	Expiring   int64 // values with an expiry, including expired values that are still stored
	DiskBytes  int64 // 0 for an in-memory store
	FreeBytes  int64 // free space on the file system; 0 for an in-memory store

	// MemoryBytes is the memory that records use, and MemoryLimit is the limit on that memory. The store rejects client
	// writes once MemoryBytes reaches MemoryLimit. If several servers in one program share a limit, MemoryBytes includes
	// the records of all those servers. Both fields are 0 if the store is on disk or has no limit.
	MemoryBytes, MemoryLimit int64
	// TombstoneBytes is the space that tombstones occupy. For an in-memory store, this space is included in
	// MemoryBytes. For a store on disk, the value is an estimate of the size before compression.
	TombstoneBytes int64
}
