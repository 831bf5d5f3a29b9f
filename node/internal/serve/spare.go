package serve

import (
	"slices"
	"sync/atomic"
)

// A batch commits as soon as the faster of two other replicas has it. The message to the slower one costs just as much,
// and on disk it costs a sync, but nobody waits for it. A busy owner therefore lets the transport hold that message for
// a few milliseconds, so that several batches share it. If the faster replica has become slow or has failed, the held
// message still commits the batch, and the two replicas change roles.

// raceInterval is how often a batch goes to both replicas at once. That sends the held messages, and shows which
// replica is faster now.
const raceInterval = 8

// pacing chooses the replica whose message may wait.
type pacing struct {
	batches atomic.Uint32
	fastest atomic.Pointer[string] // the address of the replica whose response last committed a batch
}

// spareTarget returns the message that the batch does not need for its commit, or nil if it should send all at once.
func (b *batch) spareTarget() *exchange {
	p := &b.server.pacing
	busy := len(b.commits) > 1 || b.commits[0].busy
	needsOneOfTwo := len(b.targets) == 3 && !slices.ContainsFunc(b.commits, func(c *commit) bool { return c.need != 2 || c.asked != 3 })
	if !busy || !needsOneOfTwo {
		return nil
	}
	n, fastest := p.batches.Add(1), p.fastest.Load()
	switch {
	case n%raceInterval == 0 || fastest == nil:
		return nil
	case *fastest == b.targets[1].member.Addr:
		return b.targets[2]
	case *fastest == b.targets[2].member.Addr:
		return b.targets[1]
	}
	return nil
}

// noteFirst records that a replica was the first other one to acknowledge a batch.
func (p *pacing) noteFirst(addr string) {
	if known := p.fastest.Load(); known == nil || *known != addr {
		changed := addr
		p.fastest.Store(&changed)
	}
}
