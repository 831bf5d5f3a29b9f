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

// write executes the writes of the batch as the owner of their keys. It assigns each write a version, sends the records
// to all replicas, and acknowledges a write when enough replicas (Env.Need), including this server, have stored its
// record durably. A write takes one of two paths:
//
//   - A plain write is a put or delete without a condition. Its record goes to all replicas in parallel. Concurrent
//     plain writes of one key need no lock, because the clock gives each a different version and every replica keeps
//     the newest.
//   - A conditional operation depends on the stored record, so it is ordered by the local store before it is replicated
//     (see order.go). Plain writes take that path too once their key has a History.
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
	// Mark the keys as being written before any store has the records, so that readLocal distrusts the local store.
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

// enter registers the writes with the latches of their key ranges, so that an election waits briefly for them to
// finish. If an election has already fenced a range, its writes fail with ErrElecting. enter returns the latches that
// the caller must leave when the writes have ended.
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

// write is the state of one write while the owner executes it.
type write struct {
	*owned
	stage
	record   kv.Record // the record to replicate
	previous kv.Record // the record in the local store that it replaces
	// duplicate is true if an earlier attempt of the request was assigned a version. record then has that version or a
	// newer one.
	duplicate   bool
	past        *quorumRead // the replicas' responses to recall, or nil if they were not asked
	unwitnessed bool        // too few replicas would remember an earlier attempt
	answer      kv.Outcome  // the outcome to report to the client
	replaced    []byte      // the replaced value, if it refers to blocks or pages that are now unused
	chain       int         // position among its key's writes in one call of storeLocally, from 1
	fenced      bool        // the write has called fence, and must call unfence
	// position is the value of Latch.Begun after a plain write has entered its key's latch. It is -1 if another write
	// was in the latch at that time, and so may have come between previous and record.
	position int32
	traced   traced
	original *kv.Outcome // the outcome of an earlier attempt, if a trace has found one
	tally
}

// stage is the progress of a write.
type stage uint8

const (
	begun         stage = iota
	parallel            // the record is ready, and goes to all replicas at the same time
	ordered             // the write must first be evaluated against the local store
	storedLocally       // the local store has the record, and the other replicas are next
	answered
)

// each calls f for every write that has not been answered. It fails the writes for which f returns an error, and
// returns the others, reusing the memory of writes.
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

// begin chooses the path of a write. A plain write of a key without a History gets its record here, and holds the key's
// latch until the local store has that record. Every other write is marked for the ordered path.
func (w *write) begin() error {
	w.stage = ordered
	l := w.latch()
	before := l.Begun.Load()
	// If the store is full, a write that frees space needs the store's reserve. Only Store.Replace is certain to use
	// the reserve, so such a write takes the ordered path, which calls Store.Replace.
	needsReserve := w.Shrinks && w.server.replica.Store.Writable() != nil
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

// makeRecord builds the record of a plain write. latest is the key's record in the local store. A new request gets a
// version that is newer than latest, or else the replicas would ignore it (mutant.VersionBelow). A duplicate gets the
// version of its earlier attempt.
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
	if known && w.server.overdue(w.Deadline) {
		// The earlier attempt may not have been stored anywhere, so repeating it could apply the write after its
		// deadline.
		return fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrOverdue)
	}
	if !known {
		if v, err = w.nextVersion(latest.Version); err != nil {
			return err
		}
		if w.Request != (kv.RequestID{}) && !mutant.RetryAnew.On() {
			// The request table may hold a version that an earlier owner assigned, but that no record has. The write
			// then reuses that version.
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

// latest returns the key's record in the local store, which contains every acknowledged write. The version is zero if
// there is no record. If the record is corrupt, latest first restores it from the other replicas.
func (w *write) latest() (kv.Record, error) {
	r, _, err := w.server.replica.Stored(w.place, w.Key)
	if errors.Is(err, kv.ErrCorrupt) {
		if _, err = w.gatherVersion(); err == nil {
			r, _, err = w.server.replica.Stored(w.place, w.Key)
		}
	}
	return r, err
}

// gatherVersion runs a gathered read of the key, and returns the version that it finds. Afterward, the local store has
// that record.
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

// latch returns the latch that keeps the key's plain writes apart from its first conditional operation and from a
// rollback. Many keys share each latch.
func (w *write) latch() *env.Latch { return w.server.replica.Requests().Latch(w.Key) }

// releaseLatches leaves the latches of the plain writes. The caller calls it once the local store has either stored or
// rejected their records.
func releaseLatches(writes []write) {
	for i := range writes {
		if w := &writes[i]; w.stage == parallel {
			w.latch().Leave()
		}
	}
}

// fence waits until all plain writes of the key that are in flight have reached the local store. Until unfence is
// called, new plain writes take the ordered path.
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

// unfence removes the write's fence, if it has one.
func (w *write) unfence() {
	if w.fenced {
		w.fenced = false
		w.latch().Fences.Add(-1)
	}
}

// toDecide returns the writes that are marked for the ordered path and have not been evaluated yet.
func toDecide(writes []write) (some []*write) {
	for i := range writes {
		if w := &writes[i]; w.stage == ordered {
			some = append(some, w)
		}
	}
	return slices.Clip(some)
}
