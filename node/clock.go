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
// version, or zero for the first run. The server assigns only later versions. Before it uses a time beyond the one last
// stored, it calls the function note, which must durably store the new limit for the next run.
//
// note is called concurrently and may block. It need not do anything for a time that is not later than one already
// stored. If note fails, the write fails without being applied. Call RecallClock before Bootstrap or Join.
func (p *Process) RecallClock(upTo time.Time, note func(upTo time.Time) error) {
	if p.replica == nil {
		return // a process without a store gives no versions
	}
	p.replica.RecallClock(upTo, note)
}

// GaveUpTo returns a time that is later than every version that the server has assigned. After a clean shutdown, pass
// it to RecallClock in the next run. If a wrong clock has pushed ballot epochs far into the future, the result ignores
// them, so that the next run does not have to wait until that time.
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
