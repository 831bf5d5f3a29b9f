package serve

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// The owner's store determines the order of the conditional operations on a key. The owner reads the record from its
// store, evaluates the operation, and stores the new record with a compare-and-set on the version that it has read. If
// another write has come in between, the owner evaluates the operation again. The other replicas receive the record
// only after the compare-and-set has succeeded.
//
// From a key's first conditional operation on, all of its writes take this path. The key's versions therefore form a
// chain, in which each record is computed from the previous one and inherits its History. A new owner continues the
// chain from the newest record that its election finds at a quorum. See docs/decisions/0009-conditional-operations.md.

// order evaluates the writes that take the ordered path (see batch.write), and puts their records into the local store.
// It answers the writes that fail, and returns all writes that must still be replicated.
func (b *batch) order(writes []write) []write {
	undecided := toDecide(writes)
	if len(undecided) == 0 {
		return writes
	}
	// Bound: each iteration completes the first write of each key, unless a concurrent write of that key has succeeded.
	for len(undecided) > 0 {
		undecided = b.storeLocally(undecided)
	}
	b.flush()
	return slices.DeleteFunc(writes, func(w write) bool { return w.stage == answered })
}

// storeLocally evaluates writes against the local store, and stores the new records there with one call. Several writes
// of one key build on each other. storeLocally returns the writes that must be evaluated again.
func (b *batch) storeLocally(open []*write) (again []*write) {
	made := make(map[string]*write, len(open)) // the last write of each key that this call has evaluated
	var storing []*write
	var stored []kv.Version
	for _, w := range open {
		var latest kv.Record
		var err error
		before := made[string(w.Key)]
		switch {
		case before == nil:
			latest, err = w.latestWhenQuiet()
		case before.chain == kv.MaxOutcomes:
			// One more write would push an outcome out of the History before its client has been answered.
			again = append(again, w)
			continue
		default:
			latest, w.chain = before.record, before.chain+1
		}
		if err != nil {
			b.end(w, err)
			continue
		}
		err = w.decide(latest)
		switch {
		case before != nil && (err != nil || w.duplicate):
			// This result depends on the record of the previous write, which may yet fail to be stored.
			again = append(again, w)
		case err != nil || w.duplicate:
			outdated := b.answerUnchanged(w, latest.Version, err)
			if outdated {
				again = append(again, w)
			}
		default:
			if before == nil {
				w.chain = 1
			}
			made[string(w.Key)] = w
			storing = append(storing, w)
			stored = append(stored, latest.Version)
		}
	}
	if len(storing) == 0 {
		return again
	}
	done, errs := b.server.replaceEach(storing, stored)
	for i, w := range storing {
		switch {
		case errs[i] != nil:
			w.node.Refused(w.keyRange, errs[i])
			if kv.Refusal(errs[i]) {
				b.server.replica.Requests().Forget(w.Request, w.record.Version)
			} else {
				w.node.Doubt(true) // the local store may have the record
			}
			b.end(w, errs[i])
		case done[i]:
			w.stage = storedLocally
			w.unfence()
		default:
			// The compare-and-set has failed, so no record has this version. Forget it now, because this attempt may
			// end before it gets another version.
			b.server.replica.Requests().Forget(w.Request, w.record.Version)
			again = append(again, w)
		}
	}
	return again
}

// replaceEach runs a compare-and-set in the local store for each write. The write's record replaces the version
// stored[i], provided that this server has not promised a newer ballot. As in Replica.ReplaceBy, a promise waits for
// the calls that are registered in Promises.Inflight, so an election cannot come between the check of the ballot and
// the change.
func (s *Server) replaceEach(writes []*write, stored []kv.Version) (done []bool, errs []error) {
	defer s.replica.Promises.Inflight.Leave(s.replica.Promises.Inflight.Enter())
	done = make([]bool, len(writes))
	errs = make([]error, len(writes))
	records := make([]kv.Record, 0, len(writes))
	was := make([]kv.Version, 0, len(writes))
	for i, w := range writes {
		errs[i] = s.replica.Accepts(w.keyRange.Ballot, w.place)
		if errs[i] == nil {
			records = append(records, w.record)
			was = append(was, stored[i])
		}
	}
	replaced, err := s.replica.Replace(records, was)
	for i := range writes {
		if errs[i] != nil {
			continue
		}
		errs[i] = err
		if err == nil {
			done[i], replaced = replaced[0], replaced[1:]
		}
	}
	return done, errs
}

// latestWhenQuiet is like latest. For the first conditional operation on a key, it first waits until all plain writes
// of the key have reached the local store, and keeps new ones from starting. Such a write was created without a
// History, and would otherwise overwrite the History that this operation starts.
func (w *write) latestWhenQuiet() (kv.Record, error) {
	latest, err := w.latest()
	if err != nil || latest.History != "" || !w.Conditional() || w.fenced {
		return latest, err
	}
	if err := w.fence(); err != nil {
		return kv.Record{}, err
	}
	return w.latest()
}

// end fails a write.
func (b *batch) end(w *write, err error) {
	w.unfence()
	w.stage = answered
	b.answer(w.owned, kv.Result{}, err)
}

// decide evaluates a write against latest, the key's record in the local store, and builds the record that replaces it.
// If the request has already taken effect, decide sets w.duplicate and the original answer instead, and w.record is
// latest.
func (w *write) decide(latest kv.Record) error {
	s := w.server
	if mutant.HistoryForgotten.On() && latest.Version.Origin != s.replica.Clock.Origin {
		latest.History = ""
	}
	known, err := w.tookEffect(latest)
	w.duplicate = known
	if known || err != nil {
		w.record = latest
		return err
	}
	s.replica.Requests().Outcomes.Add(&latest)
	w.previous = latest
	latest = s.replica.Lapsed(latest)
	w.record = kv.Record{
		Place: w.place, Key: w.Key, Request: w.Request,
		Tombstone: w.Kind == kv.OpDelete, Manifest: w.Kind == kv.OpManifest,
		History: latest.History, Receipts: w.nextReceipts(&latest),
	}
	w.answer = kv.Outcome{Request: w.Request, Existed: latest.Exists()}
	if err := w.CheckCondition(&latest); err != nil {
		return err
	}
	if w.record.Value, w.answer.Number, err = w.Combine(&latest); err != nil {
		return err
	}
	w.record.Flags, w.record.Form = w.Flags, w.Form
	if w.Kind.Builds() && latest.Exists() {
		w.record.Flags, w.record.Form = latest.Flags, latest.Form
	}
	// A journal may exceed the limit on values, because txn.resolve limits its size.
	if n := len(w.record.Value); n > s.Config.MaxValueBytes && !kv.IsJournal(w.Key) {
		return fmt.Errorf("%w: the value would have %d bytes, but the limit is %d", kv.ErrInvalid, n, s.Config.MaxValueBytes)
	}
	began := s.Turn(w.place)
	if w.record.Version, err = w.nextVersion(latest.Version); err != nil {
		return err
	}
	if latest.History == "" && !w.Conditional() && w.Request != (kv.RequestID{}) {
		// The key has no History, so only the request table can show an earlier attempt. If that attempt has been
		// assigned a version, this attempt reuses it.
		var given bool
		w.record.Version, given = s.replica.Requests().Claim(w.Request, w.record.Version)
		if !w.record.Version.Newer(latest.Version) {
			return kv.ErrUnknown // the earlier attempt may have been stored and then overwritten
		}
		if given {
			began = 0
		}
	}
	w.answer.Version = w.record.Version
	w.record.Expires = w.Expiry(w.record.Version)
	if w.KeepsExpiry() && !w.record.Tombstone && latest.Exists() {
		w.record.Expires = latest.Expires
	}
	// A record with blocks or pages always has a History, so every write that replaces one is decided here.
	if w.previous.Frees(&w.record) {
		w.replaced = w.previous.Value
	}
	switch {
	case !w.Conditional() && latest.History == "": // a plain write does not start a History
	case w.by != nil && w.by.brief:
		w.record.History = kv.HistoryOf(w.answer)
	default:
		if latest.History == "" { // start the History with the previous write
			previous := kv.Outcome{Request: latest.Request, Version: latest.Version, Existed: latest.Exists()}
			w.record.History = w.record.History.With(previous)
		}
		w.record.History = w.record.History.With(w.answer)
	}
	if w.Request != (kv.RequestID{}) {
		s.replica.Requests().Add(w.Request, w.record.Version)
	}
	if w.record.History == "" {
		s.Gave(began, &w.record, kv.NoteGiven, kv.Version{})
	} else {
		s.Gave(began, &w.record, kv.NoteBuilt, w.previous.Version)
	}
	return nil
}

// answerUnchanged handles a write that creates no new record, because it has failed or because its request has already
// taken effect. read is the version that the write was evaluated against.
//
// A failed condition and the answer to a duplicate both reveal the stored record, just as a read does. The record must
// therefore be committed and current, or the client could learn of a record that is later lost or rolled back.
// answerUnchanged checks that with a gathered read. If the read finds a different version, answerUnchanged answers
// nothing and returns true, and the caller evaluates the write again.
func (b *batch) answerUnchanged(w *write, read kv.Version, err error) (again bool) {
	if err != nil && !errors.Is(err, kv.ErrCondition) {
		b.end(w, err)
		return false
	}
	w.unfence()
	// Run the write again in a batch of its own, so that the other writes do not wait for the read.
	if len(b.ops) > 1 {
		alone := batch{server: b.server, keyRange: w.keyRange, ops: []owned{*w.owned}, deliver: b.deliver}
		b.server.Runtime.Go(alone.run)
		w.stage = answered
		return false
	}
	newest, readErr := w.gatherVersion()
	switch {
	case readErr != nil && w.duplicate:
		b.end(w, fmt.Errorf("%w: %w", kv.ErrUnknown, readErr))
	case readErr != nil:
		b.end(w, readErr)
	case newest != read:
		return true
	case err != nil:
		recorded := w.recordRefusal()
		if !recorded {
			err = fmt.Errorf("%w: an earlier attempt of this request may still take effect", kv.ErrUnknown)
		}
		b.end(w, err)
	default:
		// The request is a duplicate. Replicating the existing record again ensures that a quorum has synced it before
		// the client is answered.
		w.stage = storedLocally
	}
	return false
}
