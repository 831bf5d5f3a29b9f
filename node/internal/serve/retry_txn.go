package serve

import (
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// doneBefore reports whether an earlier attempt of the transaction has been applied. Applying it again would overwrite
// later writes, or would report a failed condition for a transaction that succeeded (mutant.TxnAnew). If an earlier
// attempt was rejected, doneBefore returns that rejection as its error.
//
// The caller has recovered any journal, so an earlier attempt has either written all of its keys or none. It is
// therefore enough to look for the request ID of one part that certainly writes a record, namely the first put or
// touch. A delete writes nothing if its key is missing, so a transaction without a put has all of its deletes checked.
func (tx *txn) doneBefore(o *owned, parts []kv.Op) (bool, error) {
	if mutant.TxnAnew.On() {
		return false, nil
	}
	s := tx.server
	requests := s.replica.Requests()
	if v, seen := requests.Find(tx.request); seen && v.IsZero() {
		return false, kv.Unmet(kv.Earlier, &kv.Record{})
	}
	puts := slices.ContainsFunc(parts, func(part kv.Op) bool { return part.Kind == kv.OpPut || part.Kind == kv.OpTouch })
	for i, part := range parts {
		if part.Reads() || (puts && part.Kind == kv.OpDelete) {
			continue
		}
		one := *o
		one.Op = &kv.Op{
			Kind: kv.OpPut, Key: part.Key,
			Request: partOf(tx.request, i), Retry: o.Retry, Age: o.Age, Issued: o.Issued,
		}
		one.place, _ = s.PlaceOf(part.Key)
		if v, seen := requests.Find(one.Request); seen && !v.IsZero() {
			return true, nil
		}
		w := write{owned: &one}
		latest, err := w.latest()
		if err != nil || latest.Request == one.Request {
			return err == nil, err
		}
		if w.needsRecall() {
			given, err := w.givenElsewhere(latest)
			if given || err != nil {
				return given, err
			}
		}
		if puts {
			return false, nil
		}
	}
	return false, nil
}

// givenElsewhere runs a recall for one part of a transaction, and reports whether any replica knows the part's request.
// The error is ErrUnknown if too few witnesses remain to rule out an earlier attempt.
func (w *write) givenElsewhere(latest kv.Record) (bool, error) {
	s := w.server
	need := s.Need(kv.LevelQuorum, s.Config.ReadQuorum, len(w.keyRange.Group))
	w.past = new(quorumRead)
	w.past.begin(w.owned)
	if err := s.Await(s.Context, func(wake func()) { s.askFirst([]*quorumRead{w.past}, need, wake) }); err != nil {
		return false, kv.ErrNotReady
	}
	if err := w.finishRecall(need); err != nil {
		return false, err
	}
	if w.past.given.IsZero() && w.unwitnessed && !w.predatedBy(latest.Version) {
		return false, fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrForgotten)
	}
	return !w.past.given.IsZero(), nil
}
