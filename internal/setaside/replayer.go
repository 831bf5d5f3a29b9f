package setaside

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

const (
	// poll is how often a Replayer looks for work, and the shortest pause between two passes.
	poll = time.Second
	// maxPause is the longest pause between two passes while records wait for their owners.
	maxPause = 16 * time.Second
	// tornPause is the longest pause while only torn collections are left, which wait for another disk.
	tornPause = 5 * time.Minute
	// stepTimeout limits one batch of operations on the ring.
	stepTimeout = 2 * time.Minute
)

// Server is the server whose records a Replayer gives back.
type Server struct {
	Ring      forced.Ring
	Runtime   node.Runtime
	Ready     func() bool
	Placement func() ring.Placement
	Sizes     collection.Sizes // of the collections that are rebuilt

	// MergeAccess combines two values of a key of the kind keyspace.Access. Neither side's revocations may be lost.
	MergeAccess func(current, returned []byte) []byte
	// Report receives the result of each pass.
	Report func(Report)
	// Discarding durably records that some records will never be replayed, before they are deleted or become conflicts.
	Discarding func()
}

// Report describes one pass over the pending records.
type Report struct {
	Restored  int   // records that the ring has accepted
	Conflicts int   // values that have lost, on either side
	Waiting   int   // records that need another attempt
	Err       error // the first reason for that
}

// Replayer is the Keeper of a peer.
type Replayer struct {
	archive *Archive
	server  Server

	// Copies are numbered from a random start, so that a restart needs no saved counter. The two numbers differ while
	// Add is writing a copy.
	begun, complete atomic.Uint32
	last            atomic.Pointer[pass] // the last pass that has ended, or nil
	busy            atomic.Bool          // a pass or Discard is running
	// The numbers of the copies that AddInherited has written. After a restart they count as ordinary copies, which is
	// safe, but can keep values as conflicts that could have been dropped.
	inherited atomic.Pointer[[]uint32]

	built  map[node.Version]built // by the version of the source; only passes use it
	failed map[ring.Arc]uint32    // the copies that Add has not completed; only Add uses it

	overwritten map[string]time.Time // see noteOverwritten; only the passes of Run use it

	// Only Confirms and KeepsManifest use these fields.
	manifestAt    ring.ID // where a conflict was last seen to be a manifest
	searched      int64   // the number of conflicts when keepsManifest was set
	keepsManifest bool
}

// NewReplayer returns a Replayer, which does nothing until Run is called.
func NewReplayer(a *Archive, s Server) *Replayer {
	s.Sizes.Runtime = s.Runtime
	r := &Replayer{
		archive: a, server: s, built: make(map[node.Version]built), failed: make(map[ring.Arc]uint32),
		overwritten: make(map[string]time.Time),
	}
	r.begun.Store(uint32(s.Runtime.Uint64()))
	r.complete.Store(r.begun.Load())
	return r
}

// Add implements Keeper. Each call makes a copy of its own, because a collection's head fits only the pages that were
// stored with it (mutant copiesMerged). What a failed call has copied is replayed too.
func (r *Replayer) Add(ctx context.Context, from node.Store, arc ring.Arc) (added int, err error) {
	return r.add(ctx, from, arc, false)
}

// AddInherited is like Add, for records with which the ring has continued; see forced.Hooks.SetAside. A plain or chunked
// value among them that loses is no conflict, because the ring has had it.
func (r *Replayer) AddInherited(ctx context.Context, from node.Store, arc ring.Arc) (added int, err error) {
	return r.add(ctx, from, arc, true)
}

func (r *Replayer) add(ctx context.Context, from node.Store, arc ring.Arc, inherited bool) (added int, err error) {
	if err := r.dropFailed(from, arc); err != nil {
		return 0, err
	}
	number := r.begun.Add(1)
	r.noteCopy(number, inherited)
	defer func() {
		if err != nil {
			r.failed[arc] = number
		}
		r.complete.Store(number)
	}()
	return copyRange(ctx, from, arc, &r.archive.pending, func(record node.Record) (entries []entry, err error) {
		records := []node.Record{record}
		if node.IsJournal(record.Key) && !journalsSkipped.on() {
			// The journal itself could replace that of a running transaction. A corrupt one must not keep the rest
			// of the key range from being set aside.
			records, err = r.server.Ring.Journaled(&record)
			if err != nil && !errors.Is(err, node.ErrCorrupt) {
				return nil, err
			}
		}
		for _, record := range records {
			if r.needed(&record) {
				record.Receipts = ""
				entries = append(entries, entry{record, number})
			}
		}
		return entries, nil
	})
}

// noteCopy updates the list of inherited copies before a new copy is written.
func (r *Replayer) noteCopy(number uint32, inherited bool) {
	var copies []uint32
	if known := r.inherited.Load(); known != nil && r.archive.pending.size() > 0 {
		copies = slices.Clone(*known)
	}
	if inherited {
		copies = append(copies, number)
	}
	r.inherited.Store(&copies)
}

// dropFailed removes what a failed call of Add has copied, as far as the originals still exist. Otherwise the retries
// would fill the disk.
func (r *Replayer) dropFailed(from node.Store, arc ring.Arc) error {
	number, failed := r.failed[arc]
	if !failed {
		return nil
	}
	delete(r.failed, arc)
	return r.archive.pending.scan(arc, func(entries []entry) error {
		return r.archive.pending.drop(slices.DeleteFunc(entries, func(e entry) bool {
			original, err := from.VersionAt(e.Place, e.Key)
			return e.copy != number || err != nil || original != e.Version
		})...)
	})
}

// needed reports whether a record belongs in a copy. Tombstones do, because the ring may have missed their deletes.
func (r *Replayer) needed(record *node.Record) bool {
	kind := keyspace.KindOf(record.Key)
	if record.Tombstone && (kind == keyspace.Page || tombstonesSkipped.on()) {
		return false
	}
	return !kind.Hidden() && !r.server.Ring.Cached(record)
}

// settled reports whether all pending records belong to torn collections.
func (r *Replayer) settled() bool {
	last := r.last.Load()
	return last != nil && last.Err == nil && last.upTo == r.begun.Load()
}

// Status implements Keeper.
func (r *Replayer) Status() Status {
	s := Status{Conflicts: r.archive.conflicts.size()}
	if pending := r.archive.pending.size(); r.settled() {
		s.Conflicts += pending
	} else {
		s.Replaying = pending
	}
	if last := r.last.Load(); last != nil && s.Replaying > 0 {
		s.Err = last.Err
	}
	s.Kept = s.Conflicts + r.archive.unmerged.size()
	return s
}

// Confirms reports whether the server has given back all its records that a forced election has abandoned. The order of
// the checks matters, because the records are pending by the time that the server has rejoined. A torn collection, or a
// record that is never replayed, may be the loss itself (mutant pendingConfirmed). Calls must not overlap.
//
// A confirmation can end the possible loss, so the caller must first open a hold if KeepsManifest then returns true.
func (r *Replayer) Confirms(ctx context.Context, loss *forced.Loss) bool {
	if !r.server.Ready() {
		return false
	}
	ctx, cancel := r.server.Runtime.WithTimeout(ctx, stepTimeout)
	defer cancel()
	rejoined := r.server.Ring.Rejoined(ctx, loss)
	replayed := r.archive.pending.size()+r.archive.unmerged.size() == 0 || pendingConfirmed.on()
	if !rejoined || !replayed {
		return false
	}
	r.searched = -1 // The replay may have added as many conflicts as an operator has discarded.
	return true
}

// KeepsManifest reports whether a conflict may be a chunked value. It searches the conflicts only if their number has
// changed. Calls must not overlap with each other, or with those of Confirms.
func (r *Replayer) KeepsManifest() bool {
	if n := r.archive.conflicts.size(); n != r.searched {
		r.searched, r.keepsManifest = n, r.mayKeepManifest()
	}
	return r.keepsManifest
}

var errManifest = errors.New("a conflict is the manifest of a chunked value")

// mayKeepManifest reports whether a conflict may be a chunked value, whose blocks are in the ring. While this peer is
// away, only a possible loss or a hold (package losses) keeps "chord gc-chunks" from deleting them. A manifest stays until
// an operator discards it, so the search starts where it last ended.
func (r *Replayer) mayKeepManifest() bool {
	search := func(entries []entry) error {
		i := slices.IndexFunc(entries, func(e entry) bool { return e.Manifest })
		if i < 0 {
			return nil
		}
		r.manifestAt = entries[i].Place
		return errManifest
	}
	conflicts, last := &r.archive.conflicts, ring.Arc{After: r.manifestAt.Prev(), Through: r.manifestAt}
	return conflicts.scan(last, search) != nil || conflicts.scan(ring.FullArc(), search) != nil
}

// ErrReplaying refuses an operation that has to wait for the end of a replay.
var ErrReplaying = errors.New(`this peer is still replaying records that may have no other copy; try again when "chord doctor" no longer reports that`)

// Discard implements Keeper. A replay adds conflicts that nobody has exported yet, so Discard fails until its end. The
// exception is a replay that this server's own stores have stopped: they may be full, or the pending records unreadable.
func (r *Replayer) Discard() (int64, error) {
	acquired := r.busy.CompareAndSwap(false, true)
	if !acquired {
		return 0, ErrReplaying
	}
	defer r.busy.Store(false)
	var stopped error
	if last := r.last.Load(); last != nil {
		stopped = last.stopped
	}
	s := r.Status()
	unreadable := errors.Is(stopped, node.ErrCorrupt) || stopped != nil && r.archive.pending.broken.Load()
	if s.Replaying > 0 && !unreadable && !errors.Is(s.Err, node.ErrStoreFull) {
		return 0, ErrReplaying
	}
	unreplayed := r.archive.unmerged.size() > 0 || r.archive.pending.size() > 0 && (unreadable || r.settled())
	if unreplayed && !discardUntold.on() {
		r.server.Discarding()
	}
	return r.archive.discard(func() bool { return unreadable || r.settled() })
}

// Run replays the pending records until ctx ends.
func (r *Replayer) Run(ctx context.Context) {
	var pause, waited time.Duration
	for {
		if err := r.server.Runtime.Sleep(ctx, poll); err != nil {
			return
		}
		waited += poll
		if last := r.last.Load(); last != nil && last.upTo != r.complete.Load() {
			pause = 0
		}
		if waited < pause || r.archive.pending.size() == 0 || !r.server.Ready() || replayNever.on() {
			continue
		}
		acquired := r.busy.CompareAndSwap(false, true)
		if !acquired {
			continue
		}
		p := &pass{Replayer: r, ctx: ctx, upTo: r.complete.Load(), held: make(map[collection.ID]bool), finish: r.archive.pending.drop}
		p.stopped = p.run()
		p.Err = cmp.Or(p.stopped, p.Err)
		r.last.Store(p)
		r.busy.Store(false)
		r.server.Report(p.Report)
		pause, waited = min(max(2*pause, poll), tornPause), 0
		if p.Err != nil {
			pause = min(pause, maxPause)
		}
	}
}
