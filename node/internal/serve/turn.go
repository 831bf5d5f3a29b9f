package serve

import (
	"errors"
	"slices"
	"sync/atomic"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// turn executes jobs of one queue, and has exclusive use of the queue's keys while it does. It reads the keys from the
// local store, computes the new records in memory, and leaves them to its round. No job is answered before those
// records have committed or, if there are none, before a quorum has confirmed that this server is still the owner.
//
// All reads of a turn and its commits use one ballot. Otherwise a server that lost the key range and regained it could
// commit on the basis of stale reads (mutant.BallotPerCommit).
type turn struct {
	server   *Server
	queue    *queue
	round    *round
	out      *outbox // of the task that is running the turn
	keyRange *owner.Range
	siblings []ring.Arc // further ranges that the turn has confirmed; see divided.go
	level    kv.Level
	jobs     []*job // the jobs that have not been answered yet, apart from reads; all are of one kind
	entered  bool   // an election waits for the turn; see enter
	pageAcks contract.FewestAcks

	cells []*cell // the keys that the turn has used, in the order of first use
	cellIndex
	turnValues

	// What the turn waits for after it has run, and how much of that has not ended yet.
	commits  []*commit
	confirms []confirmable
	gathers  []*job
	parts    atomic.Int32

	*atomicChange // nil unless the jobs are programs or a transaction

	journal  *cell // the record of the tag's journal, or nil for a key without a tag
	previous *turn // the turn whose keys this turn writes, as long as it has not created their commit

	pendingCheckpoints
	reuse

	inline inlineParts
}

// pendingCheckpoints holds the checkpoints that a turn has scheduled.
type pendingCheckpoints struct {
	checkpoints  []*job // that postpone must put into the queue
	checkpointed []*job // the jobs that wait for them
}

// inlineParts is storage inside a turn. Most turns have one key and one commit, which then need no allocations.
type inlineParts struct {
	cell    cell
	commit  commit
	cells   [1]*cell
	commits [1]*commit
	jobs    [1]*job

	histories historyWindow
}

// runTurn runs the next turn of a queue. It returns the turn if it waits for something that its round must start.
func (s *Server) runTurn(q *queue, r *round, out *outbox) *turn {
	if last := q.unended; last != nil {
		q.unended = nil
		last.round, last.out = r, out
		last.end()
	}
	released := q.release()
	if released {
		return nil
	}
	t := pooledTurns.Get()
	t.server, t.queue, t.round, t.out = s, q, r, out
	t.cells, t.commits = t.inline.cells[:0], t.inline.commits[:0]
	t.parts.Store(1)
	t.run()
	awaited := len(t.commits) + len(t.confirms) + len(t.gathers)
	// If a turn waits only for the commit of one key, nothing refers to it once every replica has acknowledged that.
	// In a shared turn, a late response to commitNow may be reading t.reusable.
	if !t.shared && awaited == 1 && len(t.commits) == 1 {
		t.reusable = len(t.commits[0].jobs) > 0 || (t.atomicChange != nil && t.oneKey && !t.needsEnd())
	}
	t.partDone(out)
	if awaited == 0 {
		return nil
	}
	return t
}

// run executes the turn's jobs.
func (t *turn) run() {
	q := t.queue
	reads, jobs := q.take(&t.inline.jobs)
	t.jobs = t.bind(jobs)
	reads = t.bind(reads)
	t.previous, q.unwritten = q.unwritten, nil
	t.inherited = t.previous
	if q.tagged {
		if err := t.openJournal(); err != nil {
			err = withoutEffect(err)
			t.out.failAll(t.jobs, err)
			t.out.failAll(reads, err)
			return
		}
		t.server.readAhead(t.jobs)
	}
	if len(reads) > 0 {
		t.readAll(reads)
	}
	if len(t.jobs) > 1 || t.round.several {
		t.prefetchRequests()
	}
	if q.tagged && t.mustFinishJournal() {
		q.putBack(t.jobs)
		t.jobs = nil
	}
	if len(t.jobs) > 0 {
		switch t.jobs[0].kind {
		case gatheredRead:
			t.gatherAll()
		case singleWrite:
			t.writeAll()
		case transaction:
			t.transact()
		case replaying:
			t.replayAll()
		default:
			t.runPrograms()
		}
	}
	if q.tagged {
		t.finishJournal()
	}
}

// prefetchRequests lets the CPU cache misses in the request table overlap.
func (t *turn) prefetchRequests() {
	for _, j := range t.jobs {
		if j.Request != (kv.RequestID{}) {
			t.server.replica.Requests().Prefetch(j.Request)
		}
	}
}

// bind gives jobs the key range that this server owns now, and returns them. It fails the jobs whose keys the server no
// longer owns, and puts back those that belong to another range than the turn.
func (t *turn) bind(jobs []*job) []*job {
	var later []*job
	jobs = slices.DeleteFunc(jobs, func(j *job) bool {
		keyRange := t.server.owner.Owning(j.place, j.Op)
		elected := keyRange != nil && keyRange.Ballot != j.keyRange.Ballot
		switch {
		case keyRange == nil || (elected && j.own):
			t.out.fail(j, owner.ErrElecting)
			return true
		case t.keyRange == nil:
			t.keyRange, t.level = keyRange, j.Level
		case keyRange != t.keyRange:
			later = append(later, j)
			return true
		}
		if elected {
			j.past, j.unwitnessed = nil, false // another owner may have seen the request in the meantime
		}
		j.keyRange = keyRange
		return false
	})
	if len(later) > 0 {
		t.queue.putBack(later)
	}
	return jobs
}

// enter must precede the creation of a turn's own records. It lets an election wait briefly until the turn's jobs have
// been answered. It fails if an election has already begun.
func (t *turn) enter() error {
	current := t.server.owner.Ranges.At(t.jobs[0].place)
	if current != nil && mutant.BallotPerCommit.On() {
		t.keyRange = current
	}
	if current == nil || current.Ballot != t.keyRange.Ballot {
		return owner.ErrElecting
	}
	t.entered = t.keyRange.Writes.Enter()
	if !t.entered {
		return owner.ErrElecting
	}
	return nil
}

// leave undoes enter.
func (t *turn) leave() {
	if t.entered {
		t.entered = false
		t.keyRange.Writes.Leave()
	}
}

// leaveAfterJournal postpones leave until a later turn has deleted or replaced the turn's journal. Otherwise a waiting
// election would resume just as the deletion is sent. Only some replicas might then accept the deletion, and clients
// would wait while the election searches for that difference.
func (t *turn) leaveAfterJournal() {
	if q := t.queue; t.entered && q.entered == nil {
		t.entered, q.entered = false, t.keyRange.Writes
	}
}

// yield must be called before a turn waits for other servers, so that the rest of its round does not wait too.
func (t *turn) yield() {
	t.out.flush()
	t.server.relieve(t.round)
}

// newCommit returns a commit that the turn waits for. done receives its outcome.
func (t *turn) newCommit(done func(c *commit, out *outbox, err error)) *commit {
	c := &t.inline.commit
	if len(t.commits) > 0 {
		c = new(commit)
	}
	c.init(t, done)
	c.busy = len(t.jobs) > 1
	t.commits = append(t.commits, c)
	t.parts.Add(1)
	return c
}

// partDone records the end of something that the turn has waited for. After the last part, the queue can have its next
// turn.
func (t *turn) partDone(out *outbox) {
	left := t.parts.Add(-1)
	if left > 0 {
		return
	}
	t.releaseValues()
	if t.queue.unwritten != t {
		t.leave()
	}
	if q := t.queue; q.entered != nil && q.finished.IsZero() {
		q.entered.Leave()
		q.entered = nil
	}
	released := t.queue.release()
	if !released {
		out.ready = append(out.ready, t.queue)
	}
}

// withoutEffect converts an error that occurred before the commit. The sender must not conclude from that error that
// its operation may have been applied, or that this server is down.
func withoutEffect(err error) error {
	if errors.Is(err, kv.ErrUnknown) && errors.Is(err, kv.ErrSuperseded) {
		return owner.ErrElecting
	}
	if errors.Is(err, kv.ErrUnknown) || (errors.Is(err, kv.ErrUnreachable) && !errors.Is(err, kv.ErrKeysClosed)) {
		return errlike.New(kv.ErrConsistency, "a write that had to precede the operation failed: %v", err)
	}
	return err
}
