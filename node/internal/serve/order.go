package serve

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// Conditional operations on a key are put in order by the store of its owner. The owner reads the record there,
// decides, and puts the new record in the place of just that version; if another write came between, it decides anew.
// Only then do the other members get the record. So from the first conditional operation on, the versions of a key are
// a chain, in which each was decided on knowing the one before and inherits its History: the next owner of the key
// begins with what most of the members have. See docs/decisions/0009-conditional-operations.md.

// order decides the writes that go by the local store first, and puts their records there. It answers those that fail,
// and returns all that are still to be replicated.
func (b *batch) order(writes []write) []write {
	undecided := toDecide(writes)
	if len(undecided) == 0 {
		return writes
	}
	// Bound: each time around, the first write of each key is done, unless another write of the key has come between.
	for len(undecided) > 0 {
		undecided = b.storeLocally(undecided)
	}
	b.flush()
	return slices.DeleteFunc(writes, func(w write) bool { return w.stage == answered })
}

// storeLocally evaluates writes against the local store and stores the new records there. It returns the writes that
// must be evaluated again.
func (b *batch) storeLocally(open []*write) (again []*write) {
	made := make(map[string]*write, len(open)) // by key, the last write decided in this call
	var storing []*write
	var stored []kv.Version
	for _, w := range open {
		var latest kv.Record
		var err error
		before := made[string(w.Key)]
		switch {
		case before == nil:
			latest, err = w.latestWhenQuiet()
		case before.chain == kv.MaxOutcomes: // or the History would forget an outcome before the client has it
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
			again = append(again, w) // when it is certain that the local store has the record of the write before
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
		default: // no record has that version, and this message may end before it gets another one
			b.server.replica.Requests().Forget(w.Request, w.record.Version)
			again = append(again, w)
		}
	}
	return again
}

// replaceEach puts the records of writes in the place of given versions in the local store, where this process still
// accepts their ballots. Check and change are one step: see Replica.ReplaceBy.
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

// latestWhenQuiet returns what latest does. If the write is the first conditional operation of its key, it waits until
// no plain write of the key is under way.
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

// end answers a write with an error.
func (b *batch) end(w *write, err error) {
	w.unfence()
	w.stage = answered
	b.answer(w.owned, kv.Result{}, err)
}

// decide makes the record of a write that replaces the latest record of the key, or finds that the request has taken
// effect before.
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
	if n := len(w.record.Value); n > s.Config.MaxValueBytes && !kv.IsJournal(w.Key) { // txn.resolve limits a journal
		return fmt.Errorf("%w: the value would have %d bytes, but the limit is %d", kv.ErrInvalid, n, s.Config.MaxValueBytes)
	}
	began := s.Turn(w.place)
	if w.record.Version, err = w.nextVersion(latest.Version); err != nil {
		return err
	}
	if latest.History == "" && !w.Conditional() && w.Request != (kv.RequestID{}) { // no History would show an earlier message of the request
		var given bool // to the earlier message, whose version this is then
		w.record.Version, given = s.replica.Requests().Claim(w.Request, w.record.Version)
		if !w.record.Version.Newer(latest.Version) {
			return kv.ErrUnknown // its record may have been overwritten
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
	case !w.Conditional() && latest.History == "":
	case w.by != nil && w.by.brief:
		w.record.History = kv.HistoryOf(w.answer)
	default:
		if latest.History == "" { // begin it with the write before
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

// answerUnchanged answers a write that changes nothing, because its condition does not hold or its request has taken
// effect before. Like a read, that answer shows a record: so many members must have it that no later read can miss it,
// and the owner must not be about to take it back. If a newer version comes to light, answerUnchanged answers nothing
// and returns true.
func (b *batch) answerUnchanged(w *write, read kv.Version, err error) (again bool) {
	if err != nil && !errors.Is(err, kv.ErrCondition) {
		b.end(w, err)
		return false
	}
	w.unfence()
	if len(b.ops) > 1 { // the other writes do not wait for the read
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
	default: // members that have answered show the record, but may not have synced it yet
		w.stage = storedLocally
	}
	return false
}
