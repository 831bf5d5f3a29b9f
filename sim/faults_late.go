package sim

import (
	"fmt"
	"time"

	"github.com/chordkv/chord/node"
)

// This file delivers requests long after their senders gave up, as a kernel does that keeps retransmitting on an
// abandoned connection, and checks that they do no harm.

// lateRequests holds back a share of the requests that carry client operations.
type lateRequests struct {
	probability float64
	rand        *Rand
}

// delay returns for how much longer than usual a request is in flight: 0, or between 0.25 and 128 seconds. The longest
// delays outlast the receipts of programs.
func (l *lateRequests) delay(c *call) time.Duration {
	if l.probability == 0 || c.method != MethodDo || !l.rand.chance(l.probability) {
		return 0
	}
	least := 250 * time.Millisecond << l.rand.IntN(9)
	return least + time.Duration(l.rand.Float64()*float64(least))
}

// delayRequests starts a FaultLate.
func (r *runner) delayRequests(f injection) func() {
	late := &r.w.net.late
	late.rand = f.rng
	return setOverride(&r.faults.late, f.Probability, 0, func(p float64) { late.probability = p })
}

// Agreed stands in for a node.Timekeeper, which follows the host's clock unless that is clearly wrong.
func (r hostRuntime) Agreed() (now time.Time, ok bool) {
	now, right := r.Now(), r.Steady()
	if now.Sub(right).Abs() > r.h.w.options.Config.MaxClockAhead/2 {
		return right, true
	}
	return now, true
}

// Recheck does nothing, because Agreed notices a wrong clock at once.
func (hostRuntime) Recheck() {}

// stamp gives the next attempt of a write the deadline of its sender, which runs on h.
func (h *Host) stamp(op *node.Op, deadline time.Duration) {
	var end time.Time
	if deadline != forever {
		end = epoch.Add(deadline)
	}
	t := h.process.RingTime()
	t.Stamp(op, t.Local, end)
}

// checkBegin fails the run if a write begins on h too long after its sender's deadline; see CheckLate. It uses the true
// time and the sender's context, not Op.Deadline.
func (r *runner) checkBegin(h *Host, what string, deadline time.Duration) {
	w, skew := r.w, r.s.Node.MaxClockAhead
	wrongClock := h.Now().Sub(epoch.Add(w.now)).Abs() > skew/2 // a real server would have corrected it
	if late := w.now - deadline; late > 2*skew+time.Millisecond && !wrongClock {
		w.Fail(&Violation{
			Check: CheckLate, At: w.now, Step: w.stats.Steps,
			Detail: fmt.Sprintf("%s began %s %v after its sender's deadline", h.Addr(), what, late.Round(time.Millisecond)),
		})
	}
}

// sent notes the deadline of a write's sender, for checkVersion.
func (r *runner) sent(op *node.Op, deadline time.Duration) {
	if r.deadlines != nil && !op.Reads() && op.Kind != node.OpProgram {
		r.deadlines[op.Request] = deadline
	}
}

// checkVersion applies checkBegin to a write that has just been given a version.
func (r *runner) checkVersion(n *node.Note) {
	if deadline, ok := r.deadlines[n.Request]; ok && (n.Kind == node.NoteGiven || n.Kind == node.NoteBuilt) {
		host, _ := numberOf(n.By)
		r.checkBegin(r.w.Host(int(host)), fmt.Sprintf("a write of %q", n.Key), deadline)
	}
}
