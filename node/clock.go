package node

import "time"

// CheckClock makes the server call check with the current time before it assigns a version. If check returns an error,
// the write fails with ErrClockSkew. Call CheckClock before Bootstrap or Join.
func (p *Process) CheckClock(check func(now time.Time) error) {
	if p.replica == nil {
		return // a process without a store gives no versions
	}
	p.replica.CheckClock(check)
}

// RecallClock keeps versions increasing across restarts. upTo is the latest time that an earlier run may have used in a
// version, or zero for the first run. The server assigns only later versions. Before it uses a later time, it calls
// note, which must durably store that time for the next run.
//
// note is called concurrently and may block. It need not do anything for a time that is not later than one already
// stored. If note fails, the write fails without being applied. Call RecallClock before Bootstrap or Join.
func (p *Process) RecallClock(upTo time.Time, note func(upTo time.Time) error) {
	if p.replica == nil {
		return // a process without a store gives no versions
	}
	p.replica.RecallClock(upTo, note)
}

// GaveUpTo returns the time to pass to RecallClock after a clean shutdown. It is later than every version that the
// server has assigned. It ignores ballot epochs that a wrong clock has pushed far into the future, so the next run does
// not wait for them.
func (p *Process) GaveUpTo() time.Time {
	if p.replica == nil {
		return time.Time{}
	}
	return p.replica.GaveUpTo()
}

// Newest returns the Version.Time of the newest version that the server has assigned or seen. Every version that it
// assigns from now on is newer.
func (p *Process) Newest() uint64 {
	if p.replica == nil {
		return 0
	}
	return p.replica.Clock.Last.Load()
}
