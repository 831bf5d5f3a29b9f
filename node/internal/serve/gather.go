package serve

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// gather answers gets with the newest record of the key that most members (Env.Need), this process among them, have.
// Members that turn out to be stale get that record before the client gets its answer, or a later read could miss it.
//
// The reads of a batch first ask just as many members as they need, together, which is nearly always enough. A read
// that needs more goes on by itself and holds up no other.
func (b *batch) gather(need int) {
	reads := make([]quorumRead, len(b.ops))
	n := 0
	asking := make([]*quorumRead, 0, len(b.ops))
	for i := range b.ops {
		q := &reads[n]
		q.begin(&b.ops[i])
		held := b.mayHold(q.owned, q.newest.Value)
		if !held {
			*q = quorumRead{}
			continue
		}
		n++
		if len(q.answers) < need {
			asking = append(asking, q)
		}
	}
	held := reads[:n]
	finish := func() { b.finish(held, need) }
	if len(asking) == 0 {
		finish()
		return
	}
	b.server.askFirst(asking, need, finish)
}

// finish answers the reads that need no more from the members, and lets the others go on, each on a task of its own.
func (b *batch) finish(reads []quorumRead, need int) {
	for i := range reads {
		q := &reads[i]
		delaysNoOther := len(reads) == 1 && q.unsynced.IsZero()
		if delaysNoOther || q.complete(need) {
			r, err := q.finish(need)
			b.answer(q.owned, r, err)
			continue
		}
		b.server.Runtime.Go(func() {
			alone := batch{deliver: b.deliver}
			r, err := q.finish(need)
			alone.answer(q.owned, r, err)
			alone.flush()
		})
	}
	b.flush()
}

// quorumRead collects the answers of members about one key.
type quorumRead struct {
	*owned
	newest      kv.Record // of the answers
	answers     []answer
	failures    []error
	unsynced    kv.Version // the local store's version, if it was not durable when it was read
	corrupt     bool       // the local store cannot read its record
	expiryClock uint64     // time by which newest has expired or not; the members follow it, so that no later read finds the value again; 0: it does not expire
	given       kv.Version // the oldest that the request of a write was given, as far as the members know that have answered
	witnesses   int        // members that would know if the request had come to them
	inline      [3]answer
}

type answer struct {
	from    kv.Member
	version kv.Version
}

// begin records the local store's record as the first response. It does not wait for that record to become durable, so
// the other replicas can be asked in the meantime.
func (q *quorumRead) begin(o *owned) {
	q.owned = o
	q.answers = q.inline[:0]
	q.unsynced = kv.Version{}
	own, err := o.server.replica.ReadBy(o.keyRange.Ballot, o.place, o.Key)
	if err != nil {
		q.corrupt = errors.Is(err, kv.ErrCorrupt)
		q.fail(o.keyRange.Group[0], err)
		return
	}
	q.expiryClock = 0
	if own.Expires != 0 {
		q.expiryClock = o.server.replica.Clock.ExpiryTime()
	}
	q.add(o.keyRange.Group[0], own)
	if !o.server.replica.Durable(o.place, own.Version) {
		q.unsynced = own.Version
	}
	if o.Request != (kv.RequestID{}) {
		q.given, _ = o.server.replica.Requests().Find(o.Request)
		if !o.server.replica.Younger(o.place, o.Issued, o.Age) {
			q.witnesses++
		}
	}
}

// complete reports whether the read can finish without waiting: it has enough durable responses, and all of them agree.
func (q *quorumRead) complete(need int) bool {
	return len(q.answers) >= need && q.unsynced.IsZero() &&
		!slices.ContainsFunc(q.answers, func(a answer) bool { return a.version != q.newest.Version })
}

// finish asks more members if necessary, gives the newest record to those that lack it, and returns the result.
func (q *quorumRead) finish(need int) (kv.Result, error) {
	s := q.server
	// Bound: each further turn follows a newer record in the local store, or sets the clock that was missing.
	for again := true; again; {
		if !q.unsynced.IsZero() {
			if err := s.replica.AwaitDurable(s.Context, q.place, q.Key, q.unsynced); err != nil {
				return kv.Result{}, err
			}
		}
		if len(q.answers) < need {
			q.askRest(need)
		}
		err := q.enough(need)
		again = false
		if err == nil && need > 1 && !mutant.ReadUnrepaired.On() {
			again, err = q.repair(need)
		}
		if !again && q.newest.Expires != 0 && q.expiryClock == 0 { // the local store did not have the record when begin read it, or cannot read it
			q.expiryClock = s.replica.Clock.ExpiryTime()
			if q.expired() {
				q.answers, again = q.answers[:0], need > 1 // asks again, so that the other members learn the clock
			}
		}
		if err != nil {
			return kv.Result{}, err
		}
	}
	if q.corrupt && !q.newest.Version.IsZero() {
		_ = s.replica.Keep(q.keyRange.Ballot, q.newest) // if that fails, the next repair does it
	}
	newest := q.newest
	if q.expired() {
		newest.Tombstone, newest.Value = true, nil
	}
	r := kv.Result{Acks: len(q.answers)}
	r.Show(s.Runtime.Now(), &newest, q.Bare)
	return r, nil
}

// expired reports whether the newest record has expired.
func (q *quorumRead) expired() bool {
	expires := q.newest.Expires != 0 && !q.newest.Tombstone
	return expires && int64(q.expiryClock>>16) >= q.newest.Expires && !mutant.ExpiryIgnored.On()
}

func (q *quorumRead) add(from kv.Member, r kv.Record) {
	if r.Version.Newer(q.newest.Version) {
		q.newest = r
	}
	q.answers = append(q.answers, answer{from, r.Version})
}

func (q *quorumRead) fail(from kv.Member, err error) {
	q.failures = append(q.failures, fmt.Errorf("%s: %w", from.Addr, err))
	q.node.Refused(q.keyRange, err)
}

// enough returns an error if too few members have answered. It is ErrElecting, and the operation is tried again, if a
// member has promised something to a newer ballot or lacks the records of this one.
func (q *quorumRead) enough(need int) error {
	if len(q.answers) >= need {
		return nil
	}
	failed := errors.Join(q.failures...)
	if errors.Is(failed, kv.ErrSuperseded) || errors.Is(failed, kv.ErrNotFilled) {
		return owner.ErrElecting
	}
	return fmt.Errorf("%w: the read got %d of the %d required responses: %w", kv.ErrConsistency, len(q.answers), need, failed)
}

// askFirst asks just as many members as the reads need, the nearest ones, and another whenever one of them fails or
// hesitates. Then it calls then, on whatever task. If there are still too few answers, askRest asks the other members.
func (s *Server) askFirst(reads []*quorumRead, need int, then func()) {
	keyRange, missing := reads[0].keyRange, 0
	for _, q := range reads {
		missing = max(missing, need-len(q.answers))
	}
	if missing == 0 || len(keyRange.Group) == 1 {
		then()
		return
	}
	refs := s.SuspectsLast(s.ring.Nearest(keyRange.Refs[1:]))
	a := s.poll(reads, refs, missing)
	s.Hedge(len(refs), missing, s.Late(refs[:min(missing, len(refs))]), a.ask, a.add, then)
}

// askRest asks the members that have not answered.
func (q *quorumRead) askRest(need int) {
	s := q.server
	var rest []int
	for i, m := range q.keyRange.Group[1:] {
		if !q.answered(m) {
			rest = append(rest, 1+i)
		}
	}
	refs := make([]ring.Ref, len(rest))
	for i, at := range rest {
		refs[i] = q.keyRange.Refs[at]
	}
	a := s.poll([]*quorumRead{q}, refs, need-len(q.answers))
	s.Runtime.Gather(len(refs), a.ask, nil, a.add)
}

func (q *quorumRead) answered(m kv.Member) bool {
	return slices.ContainsFunc(q.answers, func(a answer) bool { return a.from.Is(m) })
}

// poll is a question to members about the keys of several reads, until enough members have answered. A member leaves
// out the last keys if its answer would be too long: that is no answer to their reads.
type poll struct {
	server  *Server
	reads   []*quorumRead // in the order of the parts
	members []kv.Member
	parts   []kv.Part
	got     [][]kv.PartAnswer // by member
	missing int               // answers that are still needed
}

func (s *Server) poll(reads []*quorumRead, refs []ring.Ref, enough int) *poll {
	var parts []kv.Part
	wants := make([]kv.Want, len(reads))
	for i, q := range reads {
		wants[i] = kv.Want{
			Key: q.Key, Have: q.newest.Version, Clock: q.expiryClock,
			Request: q.Request, Age: q.Age, Issued: q.Issued,
		}
		part := kv.PartBy(&parts, q.keyRange.Ballot)
		part.Wants = wants[i-len(part.Wants) : i+1]
	}
	keyRange := reads[0].keyRange
	members := make([]kv.Member, len(refs))
	for i, r := range refs {
		members[i] = keyRange.Group[slices.Index(keyRange.Refs, r)]
	}
	return &poll{s, reads, members, parts, make([][]kv.PartAnswer, len(refs)), enough}
}

// ask asks the member with a number. A member that refuses only some of the parts has answered: the reads of these
// parts go on by themselves.
func (p *poll) ask(i int) error {
	p.got[i] = p.server.replica.ExchangeWith(p.members[i], p.parts)
	for _, part := range p.got[i] {
		if part.Err == nil {
			return nil
		}
	}
	return p.got[i][0].Err
}

// add counts the member's answer, or its error, for each of the reads.
func (p *poll) add(i int, err error) (enough bool) {
	part, first := 0, 0
	for j, q := range p.reads {
		if j == first+len(p.parts[part].Wants) {
			part, first = part+1, j
		}
		switch got := &p.got[i][part]; {
		case got.Err != nil:
			q.fail(p.members[i], got.Err)
		case j-first < len(got.Found):
			f := &got.Found[j-first]
			if p.server.replica.Early(&f.Record) {
				q.fail(p.members[i], errlike.New(kv.ErrCorrupt, "the replica expired the key too early, probably because a server's clock was ahead"))
				continue
			}
			older := !f.Given.IsZero() && q.given.Newer(f.Given)
			if q.given.IsZero() || older {
				q.given = f.Given
			}
			if !f.Young {
				q.witnesses++
			}
			f.Record.Version = f.Version // also if the member left out the record, which the owner has
			q.add(p.members[i], f.Record)
		}
	}
	if err == nil {
		p.missing--
	}
	return p.missing <= 0
}

// repair makes sure that as many members as holders says, this process among them, have the newest record, or a later
// read could miss what this one returns. It sends the record to the members whose answer was older, and if too few of
// them take it, to those that have not answered. If the local store has got a newer record meanwhile, the read begins
// again with that.
func (q *quorumRead) repair(holders int) (again bool, err error) {
	var stale []kv.Member
	for i := range q.answers {
		if a := &q.answers[i]; a.version == q.newest.Version {
			holders--
		} else {
			stale = append(stale, a.from)
		}
	}
	if len(stale) == 0 {
		return false, nil
	}
	var unasked []kv.Member
	for _, m := range q.keyRange.Group {
		if !q.answered(m) {
			unasked = append(unasked, m)
		}
	}
	s := q.server
	records := []kv.Record{q.newest}
	by := q.keyRange.Ballot
	if slices.ContainsFunc(stale, func(m kv.Member) bool { return m.Addr == s.Address }) {
		versions, err := s.replica.ApplyDecidedBy(by, records)
		if err != nil {
			return false, err
		}
		s.replica.Remember(records)
		if versions[0] != q.newest.Version {
			q.newest = kv.Record{}
			q.begin(q.owned)
			return true, nil
		}
		holders--
		stale = slices.DeleteFunc(stale, func(m kv.Member) bool { return m.Addr == s.Address })
	}
	latch := s.replica.Requests().Latch(q.Key) // rollBack may be about to remove a record that only the local store has
	entered := latch.Enter()
	if !entered {
		return false, owner.ErrElecting
	}
	defer latch.Leave()
	if v, err := s.replica.Store.VersionAt(q.place, q.Key); err != nil || v != q.newest.Version {
		q.newest = kv.Record{}
		q.begin(q.owned)
		return err == nil, err
	}
	var failures []error
	for _, to := range [][]kv.Member{stale, unasked} {
		if holders <= 0 {
			return false, nil
		}
		s.Runtime.Gather(len(to), func(i int) error {
			_, err := s.replica.ApplyAt(to[i], by, records)
			if errors.Is(err, kv.ErrStoreFull) && q.answered(to[i]) { // the member has the owner's records; sent as if to fill it, one more may use the reserve of its store
				_, err = s.replica.CallApply(s.Context, to[i], by, records, make([]kv.Version, 1))
			}
			return err
		}, nil, func(i int, err error) (enough bool) {
			if err == nil {
				holders--
			} else {
				q.node.Refused(q.keyRange, err)
				failures = append(failures, fmt.Errorf("%s: %w", to[i].Addr, err))
			}
			return holders <= 0
		})
	}
	if holders <= 0 {
		return false, nil
	}
	return false, fmt.Errorf("%w: the read cannot return the newest value until more replicas have stored it (%d more needed): %w", kv.ErrConsistency, holders, errors.Join(failures...))
}
