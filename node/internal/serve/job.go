package serve

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// job is an operation on a key that this server owns, from its arrival to its answer.
type job struct {
	*kv.Op
	server   *Server
	from     *caller
	index    int          // position in the caller's list
	place    ring.ID      // the key's position on the ring
	keyRange *owner.Range // and thus the ballot; a turn replaces it if there has been an election since the arrival
	began    uint64       // start of the operation, for the self-check; see Env.Turn
	arrived  time.Time    // set only for a program
	sampled  env.Stamp    // not 0 if the latency of the job is measured; see Env.Sample
	kind     jobKind
	tagged   bool // the job waits in the queue of its key's hash tag, and not in the queue of its key

	// own is true if the owner has issued the operation itself, for a program. The operation fails if the ballot
	// changes, because another owner may then have changed the keys that the program has read.
	own          bool
	checkpointed bool // the job has waited for a checkpoint, and does not ask for another
	stuckFirst   bool // the operation is a first attempt that checkArrival has turned into a retry

	heldBytes int   // bytes that the value of a read takes up in Server.largeReads
	holds     *turn // the turn that cannot end before this gathered read has

	reserved reservation // the memory for which a program has waited, or nil

	pooled *pooledJob // contains the job; nil unless the job may be reused after its answer

	past        *quorumRead // the replicas' responses to a recall, or nil if they were not asked
	unwitnessed bool        // too few replicas would remember an earlier attempt

	// The result of a single-key write, which the client gets once the write has committed.
	outcome  kv.Outcome
	replaced []byte // the replaced value, if it refers to blocks or pages that are now unused
	paged    bool   // that value is the head of a large collection
	refusal  error  // the condition that did not hold
}

// jobKind determines which jobs can share a turn.
type jobKind uint8

const (
	localRead     jobKind = iota // a get that the local store may be able to answer
	gatheredRead                 // a get that needs the records of other replicas
	singleWrite                  // a write of one key
	transaction                  // an OpTxn
	program                      // an OpProgram
	checkpointing                // the owner's program that removes the log of a collection
	replaying                    // a step of a replay
)

// caller is a call of Submit, or another source of jobs.
type caller struct {
	ctx     context.Context   // once it has ended, the caller's programs no longer start
	deliver func([]kv.Answer) // must not block
	divided bool              // the caller has forwarded the rest of its batch; see state_hold.go
}

// Submit implements Process.Submit. It starts operations on keys that this server owns, and never forwards them.
func (s *Server) Submit(ctx context.Context, ops []kv.Op, answer func([]kv.Answer)) {
	if cache := s.Events.Cache; cache != nil {
		cache.AdmitAll(ctx, ops, answer, s.serveAdmitted)
		return
	}
	s.serveAdmitted(ctx, ops, answer)
}

// serveAdmitted starts client operations that the kv.Cache, if there is one, has admitted.
func (s *Server) serveAdmitted(ctx context.Context, ops []kv.Op, answer func([]kv.Answer)) {
	from := &caller{ctx: ctx, deliver: answer}
	jobs := jobLists.Get(len(ops))
	for i := range ops {
		jobs[i] = newJob(&ops[i], from, i)
	}
	s.admitAndStart(from, jobs)
}

// admitAndStart starts new jobs of one caller. The list must come from jobLists, and is returned there.
func (s *Server) admitAndStart(from *caller, jobs []*job) {
	var refused []kv.Answer
	admitted := jobs[:0]
	for _, j := range jobs {
		if n := len(admitted); n > 0 && bytes.Equal(j.Key, admitted[n-1].Key) {
			j.place = admitted[n-1].place
		}
		if err := s.admit(j); err != nil {
			refused = append(refused, kv.Answer{Index: j.index, Err: err})
			continue
		}
		admitted = append(admitted, j)
	}
	s.start(admitted)
	jobLists.Put(jobs)
	if len(refused) > 0 {
		from.deliver(refused)
	}
}

// admit completes a job that has only its operation, its caller and perhaps its place. It returns an error if the
// operation is invalid, or if this server does not own the key.
func (s *Server) admit(j *job) (err error) {
	if err := s.validate(j.Op); err != nil {
		return err
	}
	if s.Phase.Load() == env.Gone {
		return kv.ErrNotReady
	}
	if j.place.IsZero() {
		if j.place, err = s.PlaceOf(j.Key); err != nil {
			return err
		}
	}
	if j.keyRange = s.owner.Owning(j.place, j.Op); j.keyRange == nil {
		return s.owner.WhyUnowned(j.place)
	}
	j.server = s
	j.began = s.Turn(j.place)
	j.tagged = !j.own && s.sharesTag(j.Key)
	switch j.Kind {
	case kv.OpGet:
		j.kind = localRead
	case kv.OpTxn:
		j.kind = transaction
	case kv.OpProgram:
		j.kind = program
		if isReplay(j.Value) {
			j.kind = replaying
		}
		j.arrived = s.Steady()
	default:
		j.kind = singleWrite
	}
	return nil
}

// start starts admitted jobs. It overwrites the slice, and does not block.
func (s *Server) start(jobs []*job) {
	s.Pace.Served.Add(uint64(len(jobs)))
	if len(jobs) > 0 {
		jobs[0].sampled = s.Sample()
	}
	var reads, recalls []*job
	queued := jobs[:0]
	for _, j := range jobs {
		switch {
		case j.kind == localRead:
			if reads == nil {
				reads = make([]*job, 0, len(jobs))
			}
			reads = append(reads, j)
		case j.kind == singleWrite && j.mayNeedRecall():
			recalls = append(recalls, j)
		default:
			queued = append(queued, j)
		}
	}
	s.enqueue(queued)
	if len(reads) > 0 {
		s.Runtime.Go(func() { s.read(reads) })
	}
	if len(recalls) == 0 {
		return
	}
	for _, group := range s.groupJobs(recalls) {
		s.Runtime.Go(func() { s.recallAndEnqueue(group) })
	}
}

// await starts admitted jobs, and waits for their answers. If ctx ends first, the outcome of a write is unknown. The
// jobs' programs do not start after the end of patience.
func (s *Server) await(ctx, patience context.Context, jobs []*job) []kv.Answer {
	collected := newBatchAnswers(len(jobs))
	from := &caller{ctx: patience, deliver: collected.putAll}
	reads := make([]bool, len(jobs))
	for i, j := range jobs {
		j.from, j.index = from, i
		reads[i] = j.Reads()
	}
	ended := s.Runtime.Await(ctx, func(wake func()) {
		collected.wake = wake
		s.start(slices.Clone(jobs))
	})
	if s.Context.Err() != nil {
		ended = kv.ErrNotReady
	}
	return collected.end(func(i int) error {
		if reads[i] {
			return ended
		}
		return fmt.Errorf("%w: %w", kv.ErrUnknown, ended)
	})
}

// groupJobs divides jobs into groups that can share their messages to the replicas.
func (s *Server) groupJobs(jobs []*job) [][]*job {
	return groupBy(jobs, func(a, b *job) bool { return a.Level == b.Level && shareMessages(a.keyRange, b.keyRange) })
}

// shareMessages reports whether one message to each replica can serve two key ranges.
func shareMessages(a, b *owner.Range) bool {
	return a == b || kv.SameMembers(a.Group, b.Group, slices.Contains)
}

// groupBy divides items into groups of alike items, and keeps their order.
func groupBy[T any](items []T, alike func(a, b T) bool) (groups [][]T) {
	for i, item := range items {
		at := slices.IndexFunc(groups, func(group []T) bool { return alike(group[0], item) })
		if at < 0 {
			at = len(groups)
			groups = append(groups, make([]T, 0, min(len(items)-i, 16)))
		}
		groups[at] = append(groups[at], item)
	}
	return groups
}
