package node

import "time"

// CheckClock installs a function that checks the server's clock. Before the server assigns a version, it calls check
// with the current time. If check returns an error, the write fails with ErrClockSkew. Call CheckClock before Bootstrap
// or Join.
func (p *Process) CheckClock(check func(now time.Time) error) {
	if p.replica == nil {
		return // a process without a store gives no versions
	}
	p.replica.CheckClock(check)
}

// RecallClock restores the clock's high-water mark, so that versions keep increasing across restarts. The argument upTo
// is the mark: the latest time that an earlier run may have used in a version. Pass the zero time for the first run.
// The server assigns only versions that are later than upTo. Call RecallClock before Bootstrap or Join.
//
// Before the server uses a time beyond the stored mark, it calls save with a new mark. The save function must store the
// new mark durably for the next run. It may ignore a mark that is not later than the stored mark. It is called
// concurrently and may block. If save fails, the write fails without being applied.
func (p *Process) RecallClock(upTo time.Time, save func(upTo time.Time) error) {
	if p.replica == nil {
		return // a process without a store gives no versions
	}
	p.replica.RecallClock(upTo, save)
}

// GaveUpTo returns the clock's high-water mark: a time that is later than every version that the server has assigned.
// After a clean shutdown, pass the mark to RecallClock in the next run.
//
// The mark normally covers ballot epochs too. It does not cover epochs that a wrong clock has pushed far into the
// future, because the next run would have to wait until that time.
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
