package load

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"
)

// Verdict says what a session must do with its next command.
type Verdict uint8

// The verdicts of [Pipeline.Admit].
const (
	Execute  Verdict = iota
	Postpone         // end the run before the command, which stays in the input
	Refuse           // reply with the error of Pipeline.Reason
)

// TimeSlice is how long a connection may execute commands without a cost before it yields to other work.
const TimeSlice = time.Millisecond

// Pipeline admits the commands of a connection. The session calls Admit before each command, and never waits. If a
// command is postponed, the connection calls Wait before its next run. It reads no input meanwhile, so later commands
// wait in the socket.
//
// A Pipeline is not safe for concurrent use, and must not be copied after its first use. A session may be given a nil
// Pipeline, which admits everything.
type Pipeline struct {
	Client Client
	Exempt bool // the run has timed out, so the commands that get a reply fail without any cost
	Held   bool // the client may be gone, so its writes must wait; see AdmitWrite
	// Drains is set by a session whose writes without a reply run even after the timeout of their run. Its connection
	// then serves all input, however long ago the client has left.
	Drains bool

	order

	ticket   Ticket
	spent    Cost // of the ticket's room
	expected Cost // of the next run

	unadmitted time.Duration // see Charge

	postponed Cost // of the next command; 0 unless it must wait
	awaited   bool // the client expects a reply to the latest command
	refused   bool
	holding   bool

	outage atomic.Bool // see NoteOutage
}

// Admit decides about the next command. Set awaited unless the command gets no reply. Such a command is never refused,
// because its client would not notice.
func (p *Pipeline) Admit(cost Cost, awaited bool) Verdict {
	if p == nil {
		return Execute
	}
	if p.backdated && (!awaited || p.age == Overdue) {
		return p.redate()
	}
	p.postponed, p.holding = 0, false
	if cost == 0 && !p.refused || p.Exempt && awaited {
		return Execute
	}
	p.awaited = awaited
	if p.refused {
		p.refused, p.reason = false, ErrOverloaded
		return Refuse
	}
	ok := true
	switch missing := p.spent + cost - p.ticket.room; {
	case p.ticket.room == 0:
		p.ticket, ok = p.Client.Lane(cost).TryAcquire(cost)
	case cost >= bulkCost && !p.ticket.inBulkLane(): // small commands may follow it into its lane
		ok = false
	case missing > 0: // taking a little more saves most commands the lock
		ok = p.ticket.extend(missing, max(missing, min(p.spent, 16*Write)))
	}
	if !ok {
		p.postponed = cost
		return Postpone
	}
	p.spent += cost
	return Execute
}

// AdmitWrite is Admit for a command that can change keys. If the command gets a reply, AdmitWrite may refuse it to keep
// the order of the writes (order.go), and postpones it while Held is set. That happens even if there is room or the
// command has no cost.
func (p *Pipeline) AdmitWrite(cost Cost, awaited bool) Verdict {
	if p == nil || !awaited {
		return p.Admit(cost, awaited)
	}
	if verdict := p.checkOrder(); verdict != Execute {
		return verdict
	}
	if p.Held && !p.Exempt && !p.refused {
		p.postponed, p.awaited, p.holding = max(cost, Write), true, true
		return Postpone
	}
	verdict := p.Admit(cost, awaited)
	if verdict == Refuse {
		p.Stop(ErrOverloaded)
	}
	return verdict
}

// Holding reports whether the next command has been postponed because of Held.
func (p *Pipeline) Holding() bool { return p.holding }

// Postponed reports whether the connection must call Wait, and whether the client expects a reply to its latest command.
func (p *Pipeline) Postponed() (postponed, awaited bool) { return p.postponed > 0, p.awaited }

// Wait waits for room for the postponed command and some that follow. If there is none in time, Admit will refuse that
// one command.
func (p *Pipeline) Wait(patience Patience) {
	var err error
	p.ticket, err = p.Client.Lane(p.postponed).Await(context.Background(), p.postponed, p.expected, patience)
	p.postponed, p.refused = 0, err != nil
}

// Refused reports whether Admit will refuse the next command.
func (p *Pipeline) Refused() bool { return p.refused }

// Charge records time that the connection has spent on commands without a cost, such as INFO or CLIENT LIST.
func (p *Pipeline) Charge(d time.Duration) {
	if p != nil {
		p.unadmitted += d
	}
}

// MustYield reports whether the next run needs no room but may take milliseconds. An Exempt or stopped run fails up to a
// thousand commands, and a connection that has been charged a TimeSlice probably has more commands without a cost.
func (p *Pipeline) MustYield() bool {
	return p.Exempt || (p.stopped != nil || p.unadmitted >= TimeSlice) && p.ticket.room == 0
}

// Yield precedes a run that needs no room, such as one for which MustYield is true. If hundreds of those runs were
// runnable together, admitted work would time out behind them. They therefore start one at a time, each after the
// goroutines that are already runnable.
func (p *Pipeline) Yield() {
	p.unadmitted = 0
	a := p.Client.admission
	a.yielding.Lock()
	defer a.yielding.Unlock()
	runtime.Gosched()
}

// Refuse replaces Wait, and makes Admit refuse the postponed command.
func (p *Pipeline) Refuse() {
	p.Client.admission.NoteRefused(1)
	p.postponed, p.refused = 0, true
}

// NoteOutage declares that the run waits for a key without an owner, so its latency says nothing about the load. Any
// goroutine may call it.
func (p *Pipeline) NoteOutage() { p.outage.Store(true) }

// Settle declares that the commands admitted so far have ended, although the run continues.
func (p *Pipeline) Settle() {
	if p != nil && p.spent > 0 {
		p.End()
	}
}

// End frees the room of a run.
func (p *Pipeline) End() {
	t, spent := p.takeTicket()
	t.release(spent)
}

// Detach is like End for commands that continue after their run. The caller must call end when they have ended.
func (p *Pipeline) Detach() (end func()) {
	if p == nil {
		return func() {}
	}
	t, spent := p.takeTicket()
	return func() { t.release(spent) }
}

func (p *Pipeline) takeTicket() (t Ticket, spent Cost) {
	t, spent = p.ticket, p.spent
	p.ticket, p.spent, p.refused = Ticket{}, 0, false
	switch {
	case spent > 0 && p.postponed > 0:
		p.expected = 4 * spent
	case spent > 0:
		p.expected = spent
	}
	if p.outage.Load() {
		p.outage.Store(false)
		return t, 0
	}
	return t, spent
}
