package serve

import (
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
func (t *turn) doneBefore(o *job, parts []kv.Op) (bool, error) {
	if mutant.TxnAnew.On() || o.Request == (kv.RequestID{}) {
		return false, nil
	}
	s := t.server
	requests := s.replica.Requests()
	if v, seen := requests.Find(o.Request); seen && v.IsZero() {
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
			Request: partOf(o.Request, i), Retry: o.Retry, Age: o.Age, Issued: o.Issued,
		}
		latest := &t.cells[i].Record
		one.place = latest.Place
		if v, seen := requests.Find(one.Request); seen && !v.IsZero() {
			return true, nil
		}
		if latest.Request == one.Request {
			return true, nil
		}
		if one.needsRecall(latest) {
			t.yield()
			given, err := one.givenElsewhere(latest)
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
func (j *job) givenElsewhere(latest *kv.Record) (bool, error) {
	if err := j.server.recall([]*job{j})[0]; err != nil {
		return false, err
	}
	if j.past.given.IsZero() && j.unwitnessed && !j.predatedBy(latest.Version) {
		return false, errForgotten
	}
	return !j.past.given.IsZero(), nil
}
