package replica

import (
	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
)

// The Start methods send the RPCs of client operations to another server, and never block. Each calls done once, later
// or on another task, and done must not block. The caller must not modify the arguments again, unless the
// RPC has succeeded. The list that done gets is then valid only until done returns.

// StartExchange sends parts that write to another server, and passes one answer for each part to done. There must be at
// least one part. The records may have any total size, and those of one part are stored in order. If mayWait is
// set, the message may wait for the next one.
func (r *Replica) StartExchange(to kv.Member, parts []kv.Part, mayWait bool, done func([]kv.PartAnswer)) {
	large := r.Transit.BeginParts(parts)
	r.Peers.StartExchange(r.RecordDeadlines.At(r.Env, r.Steady()), to, parts, mayWait, func(answers []kv.PartAnswer) {
		r.Transit.End(large)
		if answers[0].Err == nil {
			r.Suspects.Drop(to.Addr)
		}
		for i := range answers {
			if a := &answers[i]; a.Err != nil {
				a.Err = r.JudgeRecords(kv.RefOf(to), r.RecordDeadlines.Timeout, a.Err)
			}
		}
		done(answers)
	})
}

// StartFetch is like FetchFrom without a ballot.
func (r *Replica) StartFetch(to kv.Member, wants []kv.Want, done func([]kv.Found, error)) {
	began := r.Steady()
	r.Peers.StartFetch(r.RecordDeadlines.At(r.Env, began), to, wants, func(found []kv.Found, err error) {
		done(found, r.judgeFetch(to, began, wants, found, err))
	})
}

// StartConfirm calls Confirm, and validates the length of the response. Peers.Confirms must be true.
func (r *Replica) StartConfirm(to kv.Member, ranges []kv.OwnedRange, done func(refused []bool, err error)) {
	began := r.Steady()
	ctx := r.RecordDeadlines.At(r.Env, began)
	ended := func(refused []bool, err error) {
		err = r.judgeRead(to, began, err)
		if err == nil && refused != nil && len(refused) != len(ranges) {
			err = errlike.New(kv.ErrInvalid, "the response covers %d key ranges, but the request had %d",
				len(refused), len(ranges))
		}
		done(refused, err)
	}
	r.Peers.StartConfirm(ctx, to, ranges, ended)
}
