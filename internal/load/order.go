package load

import "errors"

// A client repeats a write that has failed without effect. If a later write of its pipeline had run meanwhile, the two
// would swap places. A Pipeline therefore stops after such a failure: it refuses all writes until the connection has
// answered the input that it has read.
//
// It also refuses the writes whose timeout has passed while the server was paused, because their client may have
// overwritten the keys since. Neither rule applies to a write that gets no reply, which would be lost unnoticed.

// ErrLate means that the timeout of a write has passed before it started.
var ErrLate = errors.New("the command timed out before it started")

// Age says whether the input of a run has waited for a paused server.
type Age uint8

// The arguments of [Pipeline.Date].
const (
	OnTime  Age = iota
	Late        // a part of its timeout is left
	Overdue     // its timeout has passed
)

// order is the part of a Pipeline that decides which writes may still run.
type order struct {
	stopped error // why writes are refused; nil unless they are
	reason  error // of the latest refusal
	parting bool  // see Part

	age       Age
	backdated bool // the run's timeout has started when its input arrived
	redating  bool // the next command needs a run with the other kind of timeout
}

// Stop refuses the writes that have been read with the current command, for the given reason.
func (p *Pipeline) Stop(reason error) {
	if p != nil && p.stopped == nil {
		p.stopped = reason
	}
}

// Reason returns why a command has just been refused.
func (p *Pipeline) Reason() error { return p.reason }

// EndInput declares that the connection has answered all commands that it has read.
func (p *Pipeline) EndInput() {
	if !p.parting {
		p.stopped = nil
	}
	p.Date(OnTime)
}

// Date precedes a run, and reports whether the run's timeout must start when its input arrived. That holds for the first
// run of late input. A command that is entitled to a whole timeout ends such a run, and a write that is not ends any other.
func (p *Pipeline) Date(age Age) (backdated bool) {
	p.backdated = age != OnTime && (p.age == OnTime || p.backdated != p.redating)
	p.age, p.redating = age, false
	return p.backdated
}

// Age returns the argument of the latest call of Date.
func (p *Pipeline) Age() Age { return p.age }

// Backdated returns the result of the latest call of Date.
func (p *Pipeline) Backdated() bool { return p.backdated }

// Redating reports whether the next command has been postponed only because it needs another timeout.
func (p *Pipeline) Redating() bool { return p.redating }

// Part is for a session that wants to disconnect its client because a command has failed. If the input is late, writes
// without a reply may follow that have never had their turn. Part then reports true, and the connection closes only its
// sending side.
func (p *Pipeline) Part() bool {
	if p == nil || p.age == OnTime {
		return false
	}
	p.parting = true
	p.Stop(ErrLate)
	return true
}

// Parting reports whether Part has reported true.
func (p *Pipeline) Parting() bool { return p.parting }

// checkOrder returns the verdict on a write that gets a reply, or Execute if only the load remains to be considered.
func (p *Pipeline) checkOrder() Verdict {
	if p.age == Overdue && !p.backdated {
		p.Stop(ErrLate)
	}
	switch {
	case p.stopped != nil:
		if p.stopped == ErrOverloaded && !p.refused {
			p.Client.admission.NoteRefused(1)
		}
		p.postponed, p.holding, p.refused, p.awaited = 0, false, false, true
		p.reason = p.stopped
		return Refuse
	case p.age == Late && !p.backdated:
		return p.redate()
	}
	return Execute
}

func (p *Pipeline) redate() Verdict {
	p.postponed, p.holding, p.redating = 0, false, true
	return Postpone
}
