package serve

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// A message can wait in a socket or in a paused server for any length of time, and a timeout would start again when the
// message arrives. A write could then replace newer values long after its client had given up on it
// (mutant.DeadlineIgnored). Each write therefore carries an absolute deadline, and the owner assigns no version later
// than Config.MaxClockAhead after that deadline. See docs/decisions/0034-write-deadlines.md.

// stuckAfter is the time in flight after which the owner assumes that a write's sender has sent it again.
const stuckAfter = time.Second

const forgetAfter = 10 * time.Millisecond // see checkArrival

// stampMissing gives the deadline of ctx to a write whose sender has set none. It leaves Op.Issued unchanged, because
// only the sender knows how long a write has been in flight.
func (s *Server) stampMissing(ctx context.Context, op *kv.Op) {
	if op.Deadline != 0 || op.Reads() {
		return
	}
	t := s.RingTime()
	issued := op.Issued
	deadline, bounded := ctx.Deadline()
	if !bounded {
		deadline = time.Time{}
	}
	t.Stamp(op, t.Local, deadline)
	op.Issued = issued
}

// overdue reports whether it is too late to begin a write with the given Op.Deadline.
func (s *Server) overdue(deadline int64) bool {
	if deadline == 0 {
		return false
	}
	now, ok := s.Agreed()
	return ok && s.overdueAt(now, deadline)
}

// overdueAt is like overdue, but takes the ring's agreed time as an argument.
func (s *Server) overdueAt(now time.Time, deadline int64) bool {
	return deadline != 0 && now.Add(-s.Config.MaxClockAhead).UnixMilli() > deadline && !mutant.DeadlineIgnored.On()
}

// noteOverdue schedules a check of this server's clock if an owner has rejected a write as overdue. This server was
// still waiting for the response, so its clock may be behind. That can happen unnoticed when a virtual machine is
// frozen.
func (s *Server) noteOverdue(err error) {
	if errors.Is(err, kv.ErrOverdue) {
		s.RecheckClock()
	}
}

// checkArrival returns an error if a write has arrived too late. If the write is in time but was delayed on its way,
// its sender may have retried it elsewhere. checkArrival then marks the write as a retry with its true age, so that the
// owner looks for other attempts.
func (j *job) checkArrival(now time.Time) error {
	s := j.server
	if s.overdueAt(now, j.Deadline) {
		return kv.ErrOverdue
	}
	if j.Issued == 0 || j.Request == (kv.RequestID{}) {
		return nil
	}
	age := now.Sub(time.UnixMilli(j.Issued))
	// After a short delay, the request table shows a retry that has overtaken the write, unless the table has dropped
	// it already. No write is retried and then forgotten within forgetAfter, which saves most writes this test.
	mayBeForgotten := !j.Retry && age >= forgetAfter && s.replica.DroppedWithin(age) && !mutant.DroppedUnnoticed.On()
	if age < j.Age+stuckAfter && !mayBeForgotten {
		return nil
	}
	retried := *j.Op // the caller owns the original
	retried.Retry, retried.Age = true, age
	j.Op, j.stuckFirst = &retried, j.stuckFirst || !j.Retry
	j.past, j.unwitnessed = nil, false // the replicas must be asked about a retry of this age
	if s.tooLate(age) {
		return errForgotten
	}
	return nil
}

// errStuck replaces kv.ErrForgotten for a first attempt. If its sender is still waiting for it, there has been no other
// attempt, and the sender can safely send the write again.
var errStuck = fmt.Errorf("%w, and the replicas cannot tell whether it has been retried since", kv.ErrOverdue)

// nextVersion returns a version that is newer than after, or ErrOverdue if the write's deadline has passed. The
// deadline is checked again here because, since the write arrived, it may have waited for other replicas or for the
// disk, or this server may have been paused.
func (s *Server) nextVersion(after kv.Version, deadline int64) (kv.Version, error) {
	clock := &s.replica.Clock
	saved := clock.Noted.Load()
	v, err := clock.Next(after)
	// A version's time is behind the clock only if Next has waited for the disk. Otherwise comparing that time with the
	// deadline is a cheap first test.
	waited := clock.Note != nil && v.Time > saved
	if err == nil && (waited || int64(v.Time>>16) > deadline) && s.overdue(deadline) {
		return kv.Version{}, kv.ErrOverdue
	}
	return v, err
}
