package serve

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A gathered read asks a quorum of the replicas for their records of the key. It is the fallback of the other kinds of
// read, and works even while the replicas disagree. It has two phases, like a read of the ABD register:
//
//  1. The owner collects responses from a quorum, and picks the record with the newest version. That quorum overlaps
//     the quorum of every committed write, so the read misses none of them. Each request carries the owner's ballot,
//     and a replica that has promised a newer ballot rejects it. A deposed owner therefore gets no quorum.
//  2. If some replicas responded with an older version, the owner writes the newest record back until a quorum has it
//     (read repair). Only then does the client get the record. Otherwise the record could be lost with the minority
//     that stores it, and a later read would return an older value (mutant.ReadUnrepaired).

// gather answers gets with gathered reads. All of them have the same replica set and the same consistency level.
//
// At first, gather asks only the minimum number of replicas, with one message per replica for all reads. That is nearly
// always enough. A read that needs more responses, or a repair, continues on its own so that it does not delay the
// others.
func (s *Server) gather(jobs []*job) {
	need := s.readNeed(jobs[0])
	if mutant.ReadAlone.On() {
		need = 1
	}
	slices.SortStableFunc(jobs, func(x, y *job) int { return x.keyRange.Arc.Through.Compare(y.keyRange.Arc.Through) })
	reads := make([]quorumRead, len(jobs))
	asking := make([]*quorumRead, 0, len(jobs))
	for i, j := range jobs {
		q := &reads[i]
		q.begin(j)
		if len(q.answers) < need {
			asking = append(asking, q)
		}
	}
	finish := func() { s.finishGathered(reads, need) }
	if len(asking) == 0 {
		finish()
		return
	}
	s.askFirst(asking, need, finish)
}

// finishGathered answers the reads that are complete, and continues each of the others on a separate task.
func (s *Server) finishGathered(reads []quorumRead, need int) {
	answer := func(out *outbox, q *quorumRead) {
		if r, err := q.finish(need); err != nil {
			out.fail(q.job, err)
		} else {
			out.succeed(q.job, r)
		}
	}
	out := outbox{server: s}
	for i := range reads {
		q := &reads[i]
		delaysNoOther := len(reads) == 1 && q.unsynced.IsZero()
		if delaysNoOther || q.complete(need) {
			answer(&out, q)
			continue
		}
		s.Runtime.Go(func() {
			alone := outbox{server: s}
			answer(&alone, q)
			alone.flush()
		})
	}
	out.flush()
}

// gatherOne runs a gathered read of a key for a turn, and waits for its result, which has no value. Afterward, the
// record that the read has found is in q.newest and in the local store.
func (s *Server) gatherOne(q *quorumRead, keyRange *owner.Range, level kv.Level, place ring.ID, key []byte) (kv.Result, error) {
	get := &job{Op: &kv.Op{Kind: kv.OpGet, Key: key, Level: level, Bare: true}, server: s, place: place, keyRange: keyRange}
	need := s.readNeed(get)
	charged, err := s.beginCharged(q, get)
	if err != nil {
		return kv.Result{}, err
	}
	defer s.releaseValues(&s.values.gathered, charged)
	if err := s.Await(s.Context, func(wake func()) { s.askFirst([]*quorumRead{q}, need, wake) }); err != nil {
		return kv.Result{}, kv.ErrNotReady
	}
	return q.finish(need)
}

// quorumRead collects the replicas' responses about one key. A write also uses it, to ask the replicas whether they
// have seen its request (see retry_recall.go).
type quorumRead struct {
	*job
	newest   kv.Record // the record with the newest version among the responses
	answers  []answer
	failures []error
	unsynced kv.Version // the local store's version, if it was not durable when it was read
	corrupt  bool       // the record in the local store is unreadable
	damaged  bool       // the local store has lost records around the key
	// expiryClock is the time that decides whether newest has expired, or 0 if no record seen so far has an expiry. The
	// replicas advance their clocks to this time, so that no later read can find an expired value again.
	expiryClock uint64
	given       kv.Version // for a write, the oldest version that a replica knows for its request
	witnesses   int        // for a write, the responding replicas that would remember its request
	inline      [3]answer  // backs answers, to avoid an allocation
}

// answer is the version of a key that one replica has reported.
type answer struct {
	from    kv.Member
	version kv.Version
}

// begin records the local store's record as the first response. It does not wait for that record to become durable, so
// the other replicas can be asked in the meantime.
func (q *quorumRead) begin(o *job) {
	q.job = o
	q.answers = q.inline[:0]
	q.unsynced = kv.Version{}
	own, err := o.server.replica.ReadBy(o.keyRange.Ballot, o.place, o.Key)
	if err != nil {
		q.corrupt = errors.Is(err, kv.ErrCorrupt)
		q.fail(o.keyRange.Group[0], err)
		if q.damaged = err == replica.ErrDamaged; q.damaged {
			// A record that is left does not count as a response. But it may be a write that no other replica has, and
			// that the next election would adopt.
			q.newest, _, _ = o.server.replica.Stored(o.place, o.Key)
		}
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
	return len(q.answers) >= need && !q.damaged && q.unsynced.IsZero() &&
		!slices.ContainsFunc(q.answers, func(a answer) bool { return a.version != q.newest.Version })
}

// finish completes the read. It asks more replicas if necessary, repairs the replicas that lack the newest record, and
// returns the result.
func (q *quorumRead) finish(need int) (kv.Result, error) {
	s := q.server
	// Bound: the loop repeats only if the local store has received a newer record, or to set the missing expiryClock.
	for again := true; again; {
		if q.damaged && need > 1 {
			// Only all other replicas together know every record that this owner has sent, which a turn relies on.
			need = max(need, len(q.keyRange.Group)-1)
		}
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
		if !again && q.newest.Expires != 0 && q.expiryClock == 0 {
			// The local store lacked this record when begin ran, or could not read it, so the requests carried no time.
			q.expiryClock = s.replica.Clock.ExpiryTime()
			if q.expired() {
				q.answers, again = q.answers[:0], need > 1 // ask again, so that the other replicas learn the time
			}
		}
		if err != nil {
			return kv.Result{}, err
		}
	}
	if q.corrupt && !q.newest.Version.IsZero() {
		// Replace the corrupt local record. If this fails, the next background repair replaces it.
		_ = s.replica.Keep(q.keyRange.Ballot, q.newest)
	}
	newest := q.newest
	if q.expired() {
		newest.Tombstone, newest.Value = true, nil
	}
	r := kv.Result{Acks: len(q.answers)}
	s.show(&r, s.replica.Clock.Earliest(), &newest, q.Op)
	return r, nil
}

// expired reports whether the newest record has expired.
func (q *quorumRead) expired() bool {
	expires := q.newest.Expires != 0 && !q.newest.Tombstone
	return expires && q.server.replica.Clock.ExpiredAt(q.expiryClock) >= q.newest.Expires && !mutant.ExpiryIgnored.On()
}

// add records a replica's response.
func (q *quorumRead) add(from kv.Member, r kv.Record) {
	if r.Version.Newer(q.newest.Version) {
		q.newest = r
	}
	q.answers = append(q.answers, answer{from, r.Version})
}

// fail records a replica's error. If the replica has rejected the ballot, the virtual node checks whether it is still
// the owner.
func (q *quorumRead) fail(from kv.Member, err error) {
	q.failures = append(q.failures, fmt.Errorf("%s: %w", from.Addr, err))
	q.keyRange.Node.Refused(q.keyRange, err)
}

// enough returns an error if too few replicas have responded. If a replica has promised a newer ballot, or does not
// have this ballot's records yet, the error is ErrElecting, which causes the operation to be retried. The same
// holds if the local store is damaged, because an election then either repairs it or reports the missing quorum.
func (q *quorumRead) enough(need int) error {
	if len(q.answers) >= need {
		return nil
	}
	failed := errors.Join(q.failures...)
	if errors.Is(failed, kv.ErrSuperseded) || errors.Is(failed, kv.ErrNotFilled) || q.damaged {
		return owner.ErrElecting
	}
	return fmt.Errorf("%w: the read got %d of the %d required responses: %w", kv.ErrConsistency, len(q.answers), need, failed)
}

// askFirst asks just as many replicas as the reads need, nearest first, and asks another whenever one fails or is slow.
// At the end, it runs the callback, possibly on another task. The reads may still have too few responses at that point,
// in which case the caller uses askRest.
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

// askRest asks all replicas that have not responded, and waits until the read has the required number of responses or
// every RPC has ended.
func (q *quorumRead) askRest(need int) {
	a := q.pollRest(need)
	q.server.Runtime.Gather(len(a.members), a.ask, nil, a.add)
}

// pollRest prepares a poll of all replicas that have not responded.
func (q *quorumRead) pollRest(need int) *poll {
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
	return q.server.poll([]*quorumRead{q}, refs, need-len(q.answers))
}

// answered reports whether a replica has responded.
func (q *quorumRead) answered(m kv.Member) bool {
	return slices.ContainsFunc(q.answers, func(a answer) bool { return a.from.Is(m) })
}

// poll asks replicas about the keys of several reads, with one message per replica. If a response would be too large,
// the replica omits the last keys, and its response does not count for their reads.
type poll struct {
	server  *Server
	reads   []*quorumRead // in the same order as the wants in parts
	members []kv.Member
	parts   []kv.Part
	got     [][]kv.PartAnswer // indexed like members
	missing int               // number of responses that are still needed
}

// poll prepares a poll of the given replicas. The last argument is the number of responses after which the poll ends.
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

// ask sends the poll to replica i. It succeeds even if the replica rejects some of the parts. The reads in those parts
// then lack a response, and continue on their own.
func (p *poll) ask(i int) error {
	p.got[i] = p.server.replica.ExchangeWith(p.members[i], p.parts)
	for _, part := range p.got[i] {
		if part.Err == nil {
			return nil
		}
	}
	return p.got[i][0].Err
}

// add records the response or the error of replica i in each of the reads.
func (p *poll) add(i int, err error) (enough bool) {
	part, first := 0, 0
	for j, q := range p.reads {
		if j == first+len(p.parts[part].Wants) {
			part, first = part+1, j
		}
		switch got := &p.got[i][part]; {
		case errors.Is(got.Err, kv.ErrCorrupt): // The replica is about to refill itself, so the read is worth a retry.
			q.fail(p.members[i], errlike.New(kv.ErrNotFilled, "%v", got.Err))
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
			// The replica omits the record if the owner already has that version.
			f.Record.Version = f.Version
			q.add(p.members[i], f.Record)
		}
	}
	if err == nil {
		p.missing--
	}
	return p.missing <= 0
}

// repair ensures that the given number of replicas have the newest record, so that no later read can miss what this
// read returns. It updates the local store first, if that is stale. It then sends the record to the other replicas that
// reported an older version and, if too few of them accept it, to the replicas that have not responded.
//
// If the local store has moved on to another version in the meantime, repair restarts the read, and the result again is
// true.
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
		if !q.answered(m) && !q.damaged {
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
			q.begin(q.job)
			return true, nil
		}
		holders--
		stale = slices.DeleteFunc(stale, func(m kv.Member) bool { return m.Addr == s.Address })
	}
	if v, err := s.replica.Store.VersionAt(q.place, q.Key); err != nil || (v != q.newest.Version && !q.corrupt) {
		q.newest = kv.Record{}
		q.begin(q.job)
		return err == nil, err
	}
	var failures []error
	for _, to := range [][]kv.Member{stale, unasked} {
		if holders <= 0 {
			return false, nil
		}
		s.Runtime.Gather(len(to), func(i int) error {
			_, err := s.replica.ApplyAt(to[i], by, records)
			if errors.Is(err, kv.ErrStoreFull) && q.answered(to[i]) {
				// The replica has responded under this ballot, so it is in sync. The record can therefore be sent with
				// the RPC that fills a new replica, which may use the reserve of a full store.
				_, err = s.replica.CallApply(s.Context, to[i], by, records, make([]kv.Version, 1))
			}
			return err
		}, nil, func(i int, err error) (enough bool) {
			if err == nil {
				holders--
			} else {
				q.keyRange.Node.Refused(q.keyRange, err)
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
