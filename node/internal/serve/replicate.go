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

// round is what the members of the group have done with a record.
type tally struct {
	acks        int     // members that have it
	ownerStored bool    // the local store has it
	refused     int     // members that refused it, and so have not stored it
	failures    []error // one of each member that did not take it
}

// reply is a member's answer about one record.
type reply struct {
	version kv.Version // that the member has of the key afterwards
	err     error
}

// replicate sends the records to all members of the group at once, of which this process is the first. It answers a
// write when need members, this process always among them, have its record. Slower members get the records all the
// same. Members that failed to answer lately are not sent any if enough others remain: repair gives them the records
// later.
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
	records := make([]kv.Record, len(writes)) // a copy: writes change while calls to slow members still read the records
	for i := range writes {
		records[i] = writes[i].record
		part := kv.PartBy(&parts, writes[i].keyRange.Ballot)
		part.Records = records[i-len(part.Records) : i+1]
	}
	answers := make([]reply, (1+len(others))*len(records)) // those of this process first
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

// resignUnstored gives up the keys whose plain writes the local store has failed to take, by a promise to a newer ballot,
// so that this process has to be elected for them again. Other members may have such a record, and show it to readers;
// the election brings it here before the next operation on the key is decided.
func (b *batch) resignUnstored(writes []write, own []reply) {
	var lost []ring.Arc
	for i := range writes {
		w, err := &writes[i], own[i].err
		if w.stage == parallel && err != nil && !errors.Is(err, kv.ErrSuperseded) {
			lost = append(lost, ring.Arc{After: w.place.Prev(), Through: w.place})
		}
		lastOfNode := i+1 == len(writes) || writes[i+1].node != w.node
		if len(lost) > 0 && lastOfNode {
			_ = b.server.replica.Promise(b.server.owner.NewBallot(w.node), lost)
			lost = nil
		}
	}
}

// mixed reports whether some of the records are deletes, for which a full store may still have room, and others are
// not.
func mixed(records []kv.Record) bool {
	return slices.ContainsFunc(records, func(r kv.Record) bool { return r.Tombstone != records[0].Tombstone })
}

// applyAll stores the records of parts at a member, and fills in the member's answer about each record.
func (s *Server) applyAll(to kv.Member, parts []kv.Part, answers []reply) {
	for i, a := range s.replica.ExchangeWith(to, parts) {
		n := len(parts[i].Records)
		s.recordAnswers(to, parts[i], a.Versions, a.Err, answers[:n])
		answers = answers[n:]
	}
}

// taken fills in the member's answer about each record of a part. If the member refuses the part because of a clock, a
// ballot or want of room, a single record may be the reason. So that the others do not fail with it, taken sends the
// part again in halves.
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

// count adds the answer of a member to a write, and answers the write if that was the last member it needed. If the
// member has a newer version of the key, that counts as well: this owner gave it to a later write, which has
// overwritten the record.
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
			w.node.Doubt(false)
		}
		a := &w.answer
		b.answer(w.owned, kv.Result{
			Found: a.Existed, Number: a.Number, Version: a.Version, Expires: w.Expiry(a.Version),
			Acks: w.acks, Replaced: w.replaced, Fresh: !w.duplicate,
		}, nil)
	}
}
