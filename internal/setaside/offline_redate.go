package setaside

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// An offline write carries the time of a clock that nobody has checked. If that lies in the future, the write would replace
// whatever others write until then. Its author therefore moves it to the present as soon as it knows the ring's time
// (mutant futureKept).
//
// No record leaves or enters the store before the replica's clock has durably passed its version (mutant futureShared).
// That clock does not go back, so a version that another peer has seen never lies in the future again, and all copies of a
// write keep one version.
//
// The same holds for a TTL that counts from such a clock, whether that is fast or slow. Its author corrects the expiry once,
// before the write leaves (mutant expiryUncorrected).

// futureFrom is how far a version must be ahead to be changed. Nearer ones merely wait.
const futureFrom = uint64(250*time.Millisecond/time.Millisecond) << 16

// unconfirmedTTL is the bit of kv.Outcome.Number that stands for forced.Stamp.Unconfirmed. The lower bits hold a
// Version.Time; see historyAfter.
const unconfirmedTTL = 1 << 62

// dates holds values of Version.Time. Blocks have no part in them, because the ring gives them new versions.
type dates struct {
	written   atomic.Uint64 // of the newest write that may still wait
	confirmed atomic.Uint64 // the replica's clock has passed this time
	moving    atomic.Uint64 // while redate runs, the time after which it may change a version; otherwise 0

	uncorrected atomic.Bool // a stored write may have an unconfirmedTTL
}

func raise(to *atomic.Uint64, t uint64) {
	for old := to.Load(); old < t && !to.CompareAndSwap(old, t); {
		old = to.Load()
	}
}

// confirm returns an error unless the ring's time is known to have reached a record's version, and its expiry is final.
func (o *Offline) confirm(r *node.Record) error {
	if futureShared.on() {
		return nil
	}
	v := r.Version
	if v.Time > o.dates.confirmed.Load() {
		present, err := o.Copy.Present(v)
		if err != nil {
			return err
		}
		raise(&o.dates.confirmed, present.Time)
	}
	if after := o.dates.moving.Load(); after != 0 && v.Time > after || hasUnconfirmedTTL(r) {
		return errRedating
	}
	return nil
}

var errRedating = fmt.Errorf("%w: the peer is correcting the times of its offline writes", node.ErrClockSkew)

// dated returns the keys and versions in a store that are newer than a Version.Time, from old to new.
func (s *lazyStore) dated(after uint64) (entries []node.Entry, err error) {
	err = s.share(false, func(store node.Store) error {
		// Bound: each page advances the cursor.
		for from := (node.Cursor{}); ; {
			page, err := store.List(ring.FullArc(), from, batch.Records)
			if err != nil || len(page) == 0 {
				return err
			}
			from = page[len(page)-1].Cursor()
			entries = append(entries, slices.DeleteFunc(page, func(e node.Entry) bool {
				return e.Version.Time <= after || keyspace.KindOf(e.Key) == keyspace.Block
			})...)
		}
	})
	slices.SortFunc(entries, func(a, b node.Entry) int { return cmp.Compare(a.Version.Time, b.Version.Time) })
	return entries, err
}

// Shared implements forced.Hooks.Shared. Only an earlier release gives offline writes the origin of the replica's clock.
func (o *Offline) Shared(bound, origin uint64) (newest uint64) {
	entries, err := o.writes.dated(0)
	aside, asideErr := o.replayer.archive.pending.dated(0)
	if err != nil || asideErr != nil {
		return bound
	}
	unshared := func(e node.Entry) bool { return e.Version.Time > bound || e.Version.Origin == origin }
	for _, e := range append(slices.DeleteFunc(entries, unshared), aside...) {
		newest = max(newest, e.Version.Time)
	}
	return newest
}

// redateInTime runs saveExpiries and redate until ctx ends.
func (o *Offline) redateInTime(ctx context.Context) {
	for o.replayer.server.Runtime.Sleep(ctx, poll/4) == nil {
		if err := cmp.Or(o.saveExpiries(), o.redate()); err != nil {
			o.Report(Report{Err: err})
			_ = o.replayer.server.Runtime.Sleep(ctx, maxPause) // The loop's condition sees the end of ctx.
		}
	}
}

func hasUnconfirmedTTL(r *node.Record) bool {
	n := r.History.Len()
	return r.Expires != 0 && n > 0 && forced.IsOffline(r.Version) && r.History.At(n-1).Number&unconfirmedTTL != 0
}

// correctExpiry makes the expiry of a write final, if the ring's time is known. It reports whether it has changed r.
func (o *Offline) correctExpiry(r *node.Record) bool {
	if !hasUnconfirmedTTL(r) {
		return false
	}
	millis, known := o.Copy.Correction(r.Version)
	if !known {
		return false
	}
	if !expiryUncorrected.on() {
		r.Expires += millis
	}
	r.History = rewrite(r.History, func(write *kv.Outcome) {
		if write.Version == r.Version {
			write.Number &^= unconfirmedTTL
		}
	})
	return true
}

// saveExpiries stores the results of correctExpiry, which depend on a clock that may soon be set (mutant correctionUnsaved).
func (o *Offline) saveExpiries() error {
	if _, known := o.Copy.Correction(node.Version{}); !known || correctionUnsaved.on() || !o.dates.uncorrected.Swap(false) {
		return nil
	}
	again := false
	err := o.writes.scan(ring.FullArc(), func(entries []entry) error {
		var records []node.Record
		var versions []node.Version
		for _, e := range entries {
			if o.correctExpiry(&e.Record) {
				records, versions = append(records, e.Record), append(versions, e.Version)
			}
			again = again || hasUnconfirmedTTL(&e.Record)
		}
		if len(records) == 0 {
			return nil
		}
		return o.writes.use(false, func(store node.Store) error {
			_, err := store.Replace(records, versions)
			return err
		})
	})
	if again || err != nil {
		o.dates.uncorrected.Store(true)
	}
	return err
}

// redate moves this peer's writes that lie in the future to the present, in their order. It does nothing while the ring's
// time is unknown. Calls must not overlap.
func (o *Offline) redate() error {
	written := o.dates.written.Load()
	if written <= o.dates.confirmed.Load() || futureKept.on() {
		return nil
	}
	present, err := o.Copy.Present(node.Version{})
	if err != nil {
		return nil
	}
	raise(&o.dates.confirmed, present.Time)
	if written <= present.Time+futureFrom {
		return nil
	}
	// A concurrent confirm either sees the first value, or has raised the second.
	o.dates.moving.Store(present.Time + futureFrom)
	defer o.dates.moving.Store(0)
	limit := max(present.Time+futureFrom, o.dates.confirmed.Load())
	entries, err := o.writes.dated(present.Time)
	if err != nil {
		return err
	}
	var records []node.Record
	var expected []node.Version
	size, missed := 0, false
	for i, e := range entries {
		if e.Version.Time <= limit {
			_, err = o.Copy.Present(e.Version) // so that the later writes stay later
		} else if record, readErr := o.stored(e.Place, e.Key); readErr != nil {
			err = readErr
		} else if record.Version.Time > limit && wrote(present.Origin, &record) {
			expected, size = append(expected, record.Version), size+record.Size()
			present, err = o.moveBack(&record, present.Origin, limit)
			records = append(records, record)
		}
		if err == nil && len(records) > 0 && (i == len(entries)-1 || len(records) >= batch.Records || size >= batch.Bytes) {
			err = o.writes.use(false, func(store node.Store) error {
				done, err := store.Replace(records, expected)
				missed = missed || slices.Contains(done, false) // A client has overwritten the key meanwhile.
				return err
			})
			records, expected, size = nil, nil, 0
		}
		if err != nil {
			return err
		}
	}
	if !missed {
		o.dates.written.CompareAndSwap(written, present.Time)
	}
	return nil
}

// wrote reports whether a record is an offline write of the peer with the given forced.OfflineOrigin, under any release.
func wrote(origin uint64, r *node.Record) bool {
	n := r.History.Len()
	return hasOrigin(r.Version, origin) && n > 0 && r.History.At(n-1).Version == r.Version
}

func hasOrigin(v node.Version, offline uint64) bool {
	return v.Origin == offline || forced.OfflineOrigin(v.Origin) == offline
}

// moveBack gives the present time to a record, and to this peer's writes in its History that are later than limit. The
// result is the record's new version. After a crash with a slow clock, the present can be earlier than a write that the
// record has replaced. It then fails, because the record would lose against that write.
func (o *Offline) moveBack(r *node.Record, origin, limit uint64) (present node.Version, err error) {
	history := rewrite(r.History, func(write *kv.Outcome) {
		switch {
		case write.Version.Time <= limit, err != nil:
		case !hasOrigin(write.Version, origin):
			present = write.Version
		default:
			present, err = o.Copy.Present(present)
			write.Version = present
		}
	})
	if err != nil {
		return present, err
	}
	if r.Expires != 0 && !forced.IsOffline(r.Version) { // An earlier release sets no unconfirmedTTL.
		r.Expires = max(1, r.Expires-(r.Version.Millis()-present.Millis()))
	}
	r.Version, r.History = present, history
	return present, nil
}

// rewrite returns a History whose writes edit has changed, from old to new.
func rewrite(old node.History, edit func(*kv.Outcome)) (history node.History) {
	for i := range old.Len() {
		write := old.At(i)
		edit(&write)
		if history = history.With(write); i == 0 {
			history = kv.HistoryOf(write)
		}
	}
	return history
}
