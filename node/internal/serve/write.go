package serve

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// write carries out writes as the owner of their keys. It gives each write a version, stores the records in the own
// store and at the other members of the group, and answers a write when most members (Env.Need), this process among
// them, have its record durably.
//
// A plain write, a put or delete without a condition, goes to all members in parallel. Plain writes of one key that
// come together need no lock: the clock gives each its own version, and every member keeps the newest. A write that
// finds a newer version at a member has simply been overwritten, because nobody but this owner writes by this ballot.
// Conditional operations, and plain writes of a key that has seen one, go by the local store first: see order.
func (b *batch) write() {
	s, keyRange := b.server, b.keyRange
	entered := b.enter()
	defer func() {
		for _, l := range entered {
			l.Leave()
		}
	}()
	if len(b.ops) == 0 {
		return
	}
	if err := s.replica.Clock.CatchUp(s.Context); err != nil {
		b.refuse(kv.ErrNotReady)
		return
	}
	b.rejectOverdue()
	if len(b.ops) == 0 {
		return
	}
	b.rejectIfFull()
	if len(b.ops) == 0 {
		return
	}
	need := s.Need(b.ops[0].Level, s.Config.WriteQuorum, len(keyRange.Group))
	if mutant.AckEarly.On() {
		need--
	}
	writes := make([]write, len(b.ops))
	for i := range writes {
		o := &b.ops[i]
		writes[i].owned = o
		if !o.inFlight {
			o.inFlight = true
			s.replica.Requests().Underway.Begin(o.place)
		}
	}
	watched := s.replica.Watched.Load().BeginWrites(len(writes), func(i int) []byte { return writes[i].Key })
	defer func() { replica.WakeAll(watched.End()) }()
	writes = b.recall(writes)
	writes = b.each(writes, (*write).begin)
	writes = b.order(writes)
	if len(writes) > 0 {
		b.replicate(writes, need)
		acknowledge(watched, writes)
		b.each(writes, func(w *write) error { return w.failure(need) })
	}
}

// enter begins the writes in their ranges: an election there waits a moment for them to end. Writes that come while one
// is under way get ErrElecting. It returns the latches of the ranges, which the caller leaves in the end.
func (b *batch) enter() (entered []*env.Latch) {
	var last *owner.Range
	closed := false
	b.ops = slices.DeleteFunc(b.ops, func(o owned) bool {
		if o.keyRange != last {
			last = o.keyRange
			closed = !o.keyRange.Writes.Enter()
			if !closed {
				entered = append(entered, o.keyRange.Writes)
			}
		}
		if closed {
			b.answer(&o, kv.Result{}, owner.ErrElecting)
		}
		return closed
	})
	b.flush()
	return entered
}

// write is a write that the owner is carrying out.
type write struct {
	*owned
	stage
	record      kv.Record
	previous    kv.Record   // the key's record in the local store, which the new one replaces
	duplicate   bool        // the request was given a version before: the record has that one, or a newer one
	past        *quorumRead // what the members know of versions that the request was given before; nil: none was asked
	unwitnessed bool        // too few members remember requests for long enough to know of this one
	answer      kv.Outcome  // that the client gets
	replaced    []byte      // the manifest that the record replaces
	chain       int         // position among the writes of its key in one call of storeLocally, from 1
	fenced      bool        // this write keeps plain writes of the key from beginning
	position    int32       // Latch.Begun when this write began; -1: another plain write may have come between was and record
	traced      traced
	original    *kv.Outcome // of the request, if a trace has found it
	tally
}

// stage is how far a write is.
type stage uint8

const (
	begun         stage = iota
	parallel            // the record is made, and the local store gets it when the other members do
	ordered             // it has to be decided by the record that is in the local store
	storedLocally       // the local store has the record
	answered
)

// each runs f for each write that has no answer yet. It answers the writes for which f fails, and returns the others,
// in the same array.
func (b *batch) each(writes []write, f func(w *write) error) []write {
	kept := writes[:0]
	for i := range writes {
		w := &writes[i]
		if w.stage == answered {
			continue
		}
		if err := f(w); err != nil {
			b.answer(w.owned, kv.Result{}, err)
			continue
		}
		kept = kept[:len(kept)+1]
		if len(kept) <= i {
			kept[len(kept)-1] = *w
		}
	}
	b.flush()
	return kept
}

// begin makes the record of a plain write, unless the write has to go by the local store first.
func (w *write) begin() error {
	w.stage = ordered
	l := w.latch()
	before := l.Begun.Load()
	needsReserve := w.Shrinks && w.server.replica.Store.Writable() != nil // which only Store.Replace is sure to use
	if w.Conditional() || needsReserve {
		return nil
	}
	entered := l.Enter()
	if !entered {
		return nil
	}
	w.position = before + 1
	if l.Underway.Load() > 1 {
		w.position = -1
	}
	latest, err := w.latest()
	if err == nil && latest.History == "" {
		err = w.makeRecord(latest)
		if err == nil {
			w.stage = parallel
			return nil
		}
	}
	w.latch().Leave()
	return err
}

// make makes the record of a plain write. latest is the record of the key so far.
func (w *write) makeRecord(latest kv.Record) error {
	w.record = kv.Record{Place: w.place, Key: w.Key, Tombstone: w.Kind == kv.OpDelete, Request: w.Request}
	if !w.record.Tombstone {
		w.record.Value = w.Value
		w.record.Flags = w.Flags
		w.record.Form = w.Form
	}
	found := w.server.replica.Lapsed(latest)
	w.previous = latest
	w.answer.Existed = found.Exists()
	began := w.server.Turn(w.place)
	v, known, err := w.earlierVersion(latest)
	if err != nil {
		return err
	}
	if known && w.server.overdue(w.Deadline) { // no record may have that version yet
		return fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrOverdue)
	}
	if !known {
		if v, err = w.nextVersion(latest.Version); err != nil {
			return err
		}
		if w.Request != (kv.RequestID{}) && !mutant.RetryAnew.On() { // an earlier owner may have given it a version that no record has
			v, known = w.server.replica.Requests().Claim(w.Request, v)
		}
	}
	w.record.Version = v
	w.answer.Version = v
	w.duplicate = known
	w.record.Expires = w.Expiry(v)
	if !known {
		w.server.Gave(began, &w.record, kv.NoteGiven, kv.Version{})
	}
	return nil
}

// latest returns the key's record in the local store, which has every acknowledged write. Its version is zero if there
// is none. If the local store cannot read the record, latest fetches it from other members first.
func (w *write) latest() (kv.Record, error) {
	r, _, err := w.server.replica.Stored(w.place, w.Key)
	if errors.Is(err, kv.ErrCorrupt) {
		if _, err = w.gatherVersion(); err == nil {
			r, _, err = w.server.replica.Stored(w.place, w.Key)
		}
	}
	return r, err
}

// confirm reads the key as a get does, and returns the version of its newest record, which the local store has
// afterwards.
func (w *write) gatherVersion() (kv.Version, error) {
	s := w.server
	need := s.Need(w.Level, s.Config.ReadQuorum, len(w.keyRange.Group))
	var q quorumRead
	q.begin(w.owned)
	if err := s.Await(s.Context, func(wake func()) { s.askFirst([]*quorumRead{&q}, need, wake) }); err != nil {
		return kv.Version{}, kv.ErrNotReady
	}
	_, err := q.finish(need)
	return q.newest.Version, err
}

func (w *write) latch() *env.Latch { return w.server.replica.Requests().Latch(w.Key) }

// releaseLatches leaves the latches of plain writes when the local store has their records, or will never have them.
func releaseLatches(writes []write) {
	for i := range writes {
		if w := &writes[i]; w.stage == parallel {
			w.latch().Leave()
		}
	}
}

// fence waits until the local store has all plain writes of the key that are under way, and keeps others from beginning
// until unfence.
func (w *write) fence() error {
	l := w.latch()
	l.Fences.Add(1)
	w.fenced = true
	if l.Underway.Load() == 0 {
		return nil
	}
	ctx, cancel := w.server.Runtime.WithTimeout(w.server.Context, w.server.Config.ReplicaTimeout)
	defer cancel()
	if err := w.server.Runtime.Await(ctx, l.Quiet); err != nil {
		return errlike.New(kv.ErrConsistency, "earlier writes have not been stored yet: %w", err)
	}
	return nil
}

func (w *write) unfence() {
	if w.fenced {
		w.fenced = false
		w.latch().Fences.Add(-1)
	}
}

// toDecide returns the writes that have to be decided by the records in the local store.
func toDecide(writes []write) (some []*write) {
	for i := range writes {
		if w := &writes[i]; w.stage == ordered {
			some = append(some, w)
		}
	}
	return slices.Clip(some)
}
