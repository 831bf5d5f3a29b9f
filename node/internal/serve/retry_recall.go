package serve

import (
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Every replica remembers the request IDs of the records that it stores. A committed write has reached a quorum, so if
// no replica in another quorum knows a request, no earlier owner has committed it. This file asks the replicas that
// question, which is called a recall.
//
// A replica's "no" counts only if the replica is a witness, which means that it has been in the replica set since the
// request's first attempt, and has not restarted or dropped requests since then. Counting other replicas would let a
// request be applied twice after the replica set has changed (mutant.NewcomersWitness). If there are too few witnesses,
// the owner's own evidence may still be enough; see ownerKnowsAll.

// recallAndEnqueue runs the recalls that some writes need, and then puts the writes into their queues. All of them have
// the same replica set.
func (s *Server) recallAndEnqueue(jobs []*job) {
	var asking, ready []*job
	for _, j := range jobs {
		var latest kv.Record
		if j.Conditional() {
			latest, _, _ = s.replica.Stored(j.place, j.Key) // the write's turn checks again, and handles any error
		}
		if j.needsRecall(&latest) {
			asking = append(asking, j)
		} else {
			ready = append(ready, j)
		}
	}
	s.enqueue(ready)
	if len(asking) == 0 {
		return
	}
	slices.SortStableFunc(asking, func(x, y *job) int { return x.keyRange.Arc.Through.Compare(y.keyRange.Arc.Through) })
	out := outbox{server: s}
	ready = nil
	for i, err := range s.recall(asking) {
		if err != nil {
			out.fail(asking[i], err)
		} else {
			ready = append(ready, asking[i])
		}
	}
	s.enqueue(ready)
	out.flush()
}

// recall asks the other replicas about writes that an earlier owner may have seen, with one message per replica. It
// stores the responses in job.past, and returns an error for each write for which too few replicas respond.
func (s *Server) recall(jobs []*job) []error {
	need := s.Need(kv.LevelQuorum, s.Config.ReadQuorum, len(jobs[0].keyRange.Group))
	asking := make([]*quorumRead, len(jobs))
	for i, j := range jobs {
		j.past, j.pooled = new(quorumRead), nil
		j.past.begin(j)
		j.past.newest.Value = nil // a recall compares only versions, and no budget covers the value
		asking[i] = j.past
	}
	err := s.Await(s.Context, func(wake func()) { s.askFirst(asking, need, wake) })
	if err == nil {
		err = s.askWitnesses(asking, need)
	}
	if err != nil {
		return slices.Repeat([]error{kv.ErrNotReady}, len(jobs))
	}
	errs := make([]error, len(jobs))
	for i, j := range jobs {
		errs[i] = j.finishRecall(need)
		j.past.newest.Value = nil // a replica may have sent a newer record
	}
	return errs
}

// askWitnesses asks the remaining replicas about the first attempts for which a quorum has responded, but with too few
// witnesses. Such an attempt may have been stuck in a paused server while its retry was applied, and the replicas that
// stored the retry may no longer be a majority (mutant.WitnessesUnasked).
//
// If the remaining replicas do not respond soon, finishRecall rejects the attempt. An attempt without a time of issue
// goes ahead instead. A new replica is no witness for such attempts for over a minute, so rejecting them would make a
// busy key unavailable for that long.
func (s *Server) askWitnesses(reads []*quorumRead, need int) error {
	reads = slices.DeleteFunc(slices.Clone(reads), func(q *quorumRead) bool { return !s.mayFollowItsRetry(q, need) })
	if len(reads) == 0 || mutant.WitnessesUnasked.On() {
		return nil
	}
	var asked, rest []ring.Ref
	for i, m := range reads[0].keyRange.Group[1:] {
		switch ref := reads[0].keyRange.Refs[1+i]; {
		case slices.ContainsFunc(reads, func(q *quorumRead) bool { return q.answered(m) }):
			asked = append(asked, ref)
		case !s.Suspected(ref):
			rest = append(rest, ref)
		}
	}
	a := s.poll(reads, rest, len(rest))
	patience := s.Late(asked) + s.Config.MinTimeout
	return s.Await(s.Context, func(wake func()) { s.Hedge(len(rest), len(rest), patience, a.ask, a.add, wake) })
}

// mayFollowItsRetry reports whether a quorum has responded to the recall for a first attempt, but cannot rule out that
// a retry has been applied.
func (s *Server) mayFollowItsRetry(q *quorumRead, need int) bool {
	if q.Retry || q.witnesses >= need || len(q.answers) < need || !q.given.IsZero() {
		return false
	}
	recent := hlc.SpanOf(replica.RequestMemory + 2*s.Config.MaxClockAhead)
	return q.newest.Version.Time+recent >= s.replica.Clock.Wall() // a retry would have left a recent record
}

// needsRecall reports whether another owner may have assigned a version to the write's request, so that the other
// replicas must be asked. A conditional write rarely needs a recall, because the key's History records its outcome.
func (j *job) needsRecall(latest *kv.Record) bool {
	return (!j.Conditional() || latest.History.Lost()) && j.mayNeedRecall()
}

// mayNeedRecall is the part of needsRecall that does not depend on the key's record.
func (j *job) mayNeedRecall() bool {
	// This server has owned the key range since the ring began, so every earlier attempt has come here.
	knowsAllRequests := j.keyRange.Since == 0 && (!j.Retry || j.server.replica.Continuous())
	if knowsAllRequests || j.Request == (kv.RequestID{}) || mutant.RetryAnew.On() {
		return false
	}
	if j.Conditional() {
		return j.overtaken()
	}
	if v, known := j.server.replica.Requests().Find(j.Request); known && !v.IsZero() {
		return !j.keyRange.Gave(v)
	}
	return j.Retry || j.mayPredateOwner(replica.RequestMemory)
}

// mayPredateOwner reports whether a first attempt may have been sent before this server became the owner. Its retry may
// then have overtaken it at the previous owner. If the sender has not said when it sent the attempt, the attempt is
// assumed to have been in flight for at most delay.
func (j *job) mayPredateOwner(delay time.Duration) bool {
	if j.server.replica.Clock.Wall() >= j.keyRange.Since+hlc.SpanOf(delay) {
		return false
	}
	sent, known := j.server.replica.IssuedAfter(j.Issued, 0)
	return !known || sent.Time <= j.keyRange.Since
}

// finishRecall asks the remaining replicas if the recall has too few responses, or too few witnesses for a retry. It
// sets j.unwitnessed if a retry still lacks witnesses and depends on them. It returns an error if no replica knows the
// request and fewer replicas have responded than a quorum requires, or if a first attempt lacks witnesses.
func (j *job) finishRecall(need int) error {
	q := j.past
	someUnasked := len(q.answers)+len(q.failures) < len(j.keyRange.Group)
	enough := func() bool {
		return len(q.answers) >= need && (!j.Retry || q.witnesses >= need || j.ownerKnowsAll(need))
	}
	if someUnasked && !enough() {
		rest := q.pollRest(need)
		j.server.Runtime.Gather(len(rest.members), rest.ask, nil, func(i int, err error) bool {
			rest.add(i, err) // its result counts responses, and would end the recall before the witnesses have responded
			return enough()
		})
	}
	if need == 1 && len(j.keyRange.Group) > 1 {
		// The configured quorum is not a majority, so the responses prove nothing and are not required.
		return nil
	}
	j.unwitnessed = j.Retry && q.witnesses < need && !j.ownerKnowsAll(need)
	if !q.given.IsZero() {
		return nil
	}
	_, timed := j.server.replica.IssuedAfter(j.Issued, 0)
	if timed && j.server.mayFollowItsRetry(q, need) && !j.ownerKnowsAll(need) {
		// A sender that is still waiting resends the write with a later time of issue. This server alone is a sufficient
		// witness for that once it has been the owner for Config.MaxClockAhead.
		return errStuck
	}
	return q.enough(need)
}

// ownerKnowsAll reports whether every attempt that takes effect before the job's turn must be in this server's request
// table, so that no other witness is needed. There are two such cases:
//
//   - This server has owned the key, and has forgotten no request, since before the first attempt.
//   - When the recall began, the local record predated the first attempt, so no attempt had taken effect. The turn may
//     find a newer record, because a failover releases many retries at once, but this server has written that record.
//
// In both cases a quorum must have accepted the ballot during the recall, because a deposed owner misses writes. After
// a further election, the turn repeats the recall.
func (j *job) ownerKnowsAll(need int) bool {
	answers := j.past.answers
	if len(answers) < need || !answers[0].from.Is(j.keyRange.Group[0]) {
		return false
	}
	return j.server.replica.SoleWitness(j.place, j.keyRange.Acquired, j.Issued, j.Age) || j.predatedBy(answers[0].version)
}
