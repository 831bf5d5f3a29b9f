package serve

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// tally counts the replicas' responses to one write.
type tally struct {
	acks        int     // replicas that have stored the record
	ownerStored bool    // the local store is one of them
	refused     int     // replicas whose errors guarantee that they have not stored it
	failures    []error // the errors of all replicas that have not acknowledged it
}

// reply is a replica's response for one record.
type reply struct {
	version kv.Version // the replica's version of the key after the write
	err     error
}

// replicate sends the records to all replicas in parallel, including the local store. It answers each write as soon as
// the required number of replicas have stored its record, provided that the local store is one of them. The RPCs to
// slower replicas continue in the background. Writes that do not get enough acknowledgments are left unanswered.
//
// Suspected replicas are skipped if enough others remain. Background repair sends them the records later.
func (b *batch) replicate(writes []write, need int) {
	s := b.server
	self := b.keyRange.Group[0]
	others := b.keyRange.Group[1:]
	if s.Suspects.Count.Load() > 0 {
		alive := slices.DeleteFunc(slices.Clone(others), func(m kv.Member) bool { return s.Suspected(kv.RefOf(m)) })
		if 1+len(alive) >= need {
			others = alive
		}
	}
	var parts []kv.Part
	// The records are copied, because the writes change while RPCs to slow replicas are still reading the records.
	records := make([]kv.Record, len(writes))
	for i := range writes {
		records[i] = writes[i].record
		part := kv.PartBy(&parts, writes[i].keyRange.Ballot)
		part.Records = records[i-len(part.Records) : i+1]
	}
	answers := make([]reply, (1+len(others))*len(records)) // grouped by replica, starting with this server
	from := func(member int) []reply { return answers[member*len(records):][:len(records)] }
	shrinks := shrinking(writes, records)
	add := func(m kv.Member, answers []reply) (enough bool) {
		enough = true
		for i := range writes {
			if w := &writes[i]; w.stage != answered {
				b.count(w, m, answers[i], need)
				enough = enough && w.stage == answered
			}
		}
		b.flush()
		return enough
	}
	s.Runtime.Gather(len(others), func(i int) error {
		s.applyAll(others[i], parts, from(1+i))
		s.retryInReserve(others[i], shrinks, from(1+i))
		return nil
	}, func() (enough bool) {
		if mutant.AckOwnLate.On() {
			s.Runtime.Go(func() { s.applyAll(self, parts, from(0)) })
			releaseLatches(writes)
			return false
		}
		s.applyAll(self, parts, from(0))
		s.retryInReserve(self, shrinks, from(0))
		b.resignUnstored(writes, from(0))
		releaseLatches(writes)
		return add(self, from(0))
	}, func(i int, _ error) (enough bool) {
		return add(others[i], from(1+i))
	})
}

// resignUnstored gives up the ownership of the keys whose plain writes the local store has failed to store. Other
// replicas may have stored such a record and shown it to a near read, so the local store can no longer be trusted for
// that key.
//
// The server resigns by promising a newer ballot for just those keys, which makes its own store reject the current
// ballot. It must then be elected again, and that election fetches the record before the next operation on the key
// runs.
func (b *batch) resignUnstored(writes []write, own []reply) {
	var lost []ring.Arc
	for i := range writes {
		w, err := &writes[i], own[i].err
		if w.stage == parallel && err != nil && !errors.Is(err, kv.ErrSuperseded) {
			lost = append(lost, ring.Arc{After: w.place.Prev(), Through: w.place})
		}
		lastOfNode := i+1 == len(writes) || writes[i+1].node != w.node
		if len(lost) > 0 && lastOfNode {
			// The error can be ignored, because a store that cannot record a promise cannot serve operations either.
			_ = b.server.replica.Promise(b.server.owner.NewBallot(w.node), lost)
			lost = nil
		}
	}
}

// mixed reports whether the records include both deletes and other writes.
func mixed(records []kv.Record) bool {
	return slices.ContainsFunc(records, func(r kv.Record) bool { return r.Tombstone != records[0].Tombstone })
}

// applyAll stores the records of all parts at one replica, and fills in the replica's response for each record.
func (s *Server) applyAll(to kv.Member, parts []kv.Part, answers []reply) {
	for i, a := range s.replica.ExchangeWith(to, parts) {
		n := len(parts[i].Records)
		s.recordAnswers(to, parts[i], a.Versions, a.Err, answers[:n])
		answers = answers[n:]
	}
}

// recordAnswers fills in a replica's response for each record of a part. A replica rejects a part as a whole, although
// the cause may be a single record. In that case recordAnswers resends the part in halves, so that the other records do
// not fail with it.
func (s *Server) recordAnswers(to kv.Member, part kv.Part, versions []kv.Version, err error, answers []reply) {
	records := part.Records
	if errors.Is(err, kv.ErrStoreFull) && to.Addr != s.Address {
		s.full.Add(to.Addr, s.Steady(), s.Steady().Add(fullFor))
	}
	if err == nil && len(versions) != len(records) {
		err = errlike.New(kv.ErrInvalid, "the replica returned %d versions for %d records", len(versions), len(records))
	}
	if half := len(records) / 2; half > 0 && worthSplitting(records, err) {
		s.applyAll(to, []kv.Part{{By: part.By, Records: records[:half]}}, answers[:half])
		s.applyAll(to, []kv.Part{{By: part.By, Records: records[half:]}}, answers[half:])
		return
	}
	for i := range answers {
		answers[i].err = err
		if err == nil {
			answers[i].version = versions[i]
		}
	}
}

// worthSplitting reports whether a replica that has rejected the records with err might accept some of them. A full
// store may accept the deletes among them. Any other refusal may be caused by the version or position of one record.
func worthSplitting(records []kv.Record, err error) bool {
	if errors.Is(err, kv.ErrStoreFull) {
		return mixed(records)
	}
	return kv.Refusal(err)
}

// count adds one replica's response to the tally of a write, and acknowledges the write to the client once it has
// enough acknowledgments. This is the only place where a single-key write succeeds.
//
// With fewer acknowledgments than a quorum, the next election could miss the write (mutant.AckEarly). The local store
// must be one of them, because confirmed reads and conditional operations look only there (mutant.AckOwnLate).
//
// A replica that reports a newer version also counts. It has accepted this owner's ballot, so the newer version belongs
// to a later write by this owner, which has overwritten the record.
func (b *batch) count(w *write, m kv.Member, r reply, need int) {
	switch {
	case r.err == nil && !w.record.Version.Newer(r.version):
		w.acks++
		w.ownerStored = w.ownerStored || m.Addr == b.server.Address || mutant.AckOwnLate.On()
	case r.err == nil:
		r.err = errlike.New(kv.ErrInvalid, "the replica was sent version %v, but then reported version %v", w.record.Version, r.version)
		fallthrough
	default:
		if kv.Refusal(r.err) {
			w.refused++
		}
		w.failures = append(w.failures, fmt.Errorf("%s: %w", m.Addr, r.err))
		w.node.Refused(w.keyRange, r.err)
	}
	if w.acks >= need && w.ownerStored {
		w.reportGone()
		w.stage = answered
		if w.acks <= len(w.keyRange.Group)/2 {
			// A write at level one succeeds without a quorum, so the local store may now hold an uncommitted record.
			w.node.Doubt(false)
		}
		a := &w.answer
		b.answer(w.owned, kv.Result{
			Found: a.Existed, Number: a.Number, Version: a.Version, Expires: w.Expiry(a.Version),
			Acks: w.acks, Replaced: w.replaced, Fresh: !w.duplicate,
		}, nil)
	}
}
