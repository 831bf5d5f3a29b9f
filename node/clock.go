package node

import (
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// RingTime is a reading of the time on which the servers agree. Senders derive the deadlines of writes from it.
type RingTime = kv.RingTime

// RingTime reads the time on which the servers agree. The result is zero if this server does not know that time, which
// is always the case unless its Runtime is a Timekeeper.
func (p *Process) RingTime() RingTime { return p.env.RingTime() }

// CheckClock installs a function that checks the server's clock. The server calls that function with the current time
// before it assigns a version to a write. If the function returns an error, the write fails with ErrClockSkew. Call
// CheckClock before Bootstrap or Join.
func (p *Process) CheckClock(check func(now time.Time) error) {
	if p.replica == nil {
		return // a server without a store assigns no versions
	}
	p.replica.CheckClock(check)
}

// RecallClock restores the clock's high-water mark after a restart, so that versions keep increasing. Every version
// contains a timestamp, and the mark is an upper bound on the timestamps that the server used before the restart. Pass
// the mark as the first argument, or pass the zero time if the server has never run. The server assigns only versions
// that are later than the mark. Call RecallClock before Bootstrap or Join.
//
// Before the server uses a time beyond the stored mark, it passes a new mark to the save function. That function must
// store the new mark durably, so that the mark survives a restart. The function may ignore a mark that is not later
// than the stored mark. It may block, and it must be safe for concurrent use. If the function returns an error, the
// write that needed the new mark fails and is not applied.
func (p *Process) RecallClock(upTo time.Time, save func(upTo time.Time) error) {
	if p.replica == nil {
		return // a server without a store assigns no versions
	}
	p.replica.RecallClock(upTo, save)
}

// GaveUpTo returns the clock's high-water mark, which is a time later than the timestamp of every version that the
// server has assigned. After a clean shutdown, pass the mark to RecallClock in the next run.
//
// The server also uses timestamps as epochs, which number the elections of a key range's owner, like terms in Raft. The
// mark is normally later than every epoch too. However, a wrong clock can produce an epoch far in the future. The mark
// ignores such an epoch, because the restarted server would otherwise have to wait until its clock reached that time.
func (p *Process) GaveUpTo() time.Time {
	if p.replica == nil {
		return time.Time{}
	}
	return p.replica.GaveUpTo()
}

// Newest returns the timestamp (Version.Time) of the newest version that the server has assigned or seen. Every version
// that the server assigns after the call has a later timestamp.
func (p *Process) Newest() uint64 {
	if p.replica == nil {
		return 0
	}
	return p.replica.Clock.Last.Load()
}

// DoubtClock keeps a restarted peer that shares its keys from acting on its time until SettleClock has confirmed it. Like
// the next two methods, it needs a Timekeeper.
func (i internals) DoubtClock() {
	if r := i.p.replica; r != nil && r.Promises.Restored() && !r.Alone() {
		r.Clock.Doubt()
	}
}

// AssumeSleep lets a peer that reaches no other follow a jump of its system clock, as far as its offline writes are
// concerned. It reports whether there was such a jump.
func (i internals) AssumeSleep() (jumped bool) {
	if jumped = i.p.replica != nil && i.p.replica.Clock.Jumped(); jumped {
		i.p.replica.Clock.Doubt()
	}
	return jumped
}

// SettleClock takes the place of Timekeeper.Compare on a peer. It changes nothing if no other peer has responded, unless
// this one is a ring by itself. It reports false if the time still needs to be compared with another peer's.
func (i internals) SettleClock(greetings []Greeting) bool {
	p := i.p
	var others hlc.Others
	for _, g := range greetings {
		if g.Err != nil || g.Process.Process == p.env.Identity.Process {
			continue
		}
		if skew := p.env.Config.MaxClockAhead; abstains(g, greetings, skew) {
			others.Abstained++
		} else {
			others.Machines = append(others.Machines, contract.ClockOffset(g.Ahead, g.Took, skew))
		}
		if g.Member && g.SettlesTime && !g.RingTime.IsZero() {
			others.Members = append(others.Members, g.Ahead+g.RingTime.Sub(g.Clock)) // too low, so that errors do not add up
		}
		if !g.MajorityTime.IsZero() {
			others.Majorities = append(others.Majorities, g.Ahead+g.MajorityTime.Sub(g.Clock))
		}
	}
	if p.replica == nil || len(others.Machines) == 0 && !(p.Ready() && p.Alone()) {
		return false
	}
	others.Away = len(others.Machines) == 0 && p.owner.ExpectsPeers()
	p.replica.Clock.Settle(others, p.replica.TimeUsed)
	return !p.replica.Clock.Unchecked()
}

// abstains reports whether a response was so slow that it fits both this peer's clock and a quick response that disagrees
// with that clock. Counting it would give a wrong clock a majority (mutant SlowClockVotes).
func abstains(slow Greeting, all []Greeting, maxSkew time.Duration) bool {
	fits := func(offset time.Duration) bool {
		return offset >= slow.Ahead-maxSkew && offset <= slow.Ahead+slow.Took+maxSkew
	}
	return slow.Took > maxSkew && fits(0) && !mutant.SlowClockVotes.On() && slices.ContainsFunc(all, func(quick Greeting) bool {
		offset := contract.ClockOffset(quick.Ahead, quick.Took, maxSkew)
		return quick.Err == nil && quick.Took <= maxSkew && offset.Abs() > maxSkew && fits(offset)
	})
}

// MajorityTime returns the value for Hello.MajorityTime.
func (i internals) MajorityTime() time.Time {
	if i.p.replica == nil {
		return time.Time{}
	}
	return i.p.replica.Clock.MajorityTime()
}
