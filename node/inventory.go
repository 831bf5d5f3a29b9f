package node

import "time"

// Grace returns how long the server would now wait before it replaces a replica that is down. The wait depends on how
// much data the server stores, and is at most Config.Grace. It is 0 for a server without a store.
func (p *Process) Grace() time.Duration {
	if p.replica == nil {
		return 0
	}
	return p.owner.CurrentGrace()
}

// RoundTrip returns the mean round-trip time to the server at an address, or 0 if none has been measured.
func (p *Process) RoundTrip(addr string) time.Duration { return p.env.RoundTrips.Of(addr).Mean() }
