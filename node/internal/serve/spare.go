package serve

import (
	"math"
	"slices"
	"time"
)

// A batch commits as soon as each of its key ranges has a majority. The messages to the other replicas cost just as
// much, and on disk they cost a sync, but nobody waits for them. In a large ring they are most of the messages, because
// each key range of an owner has different replicas. A busy owner therefore sends a batch at once only to a few fast
// peers that together complete all majorities. The transport holds the spare messages, so that several batches share
// them.
//
// Every replica still gets every record, and a held message counts toward the quorum like any other. The choice thus
// affects only the speed. If a chosen peer fails or is late, the batch releases its held messages.
//
// See docs/decisions/0048-larger-rings.md.

// unreliable is the latency of a peer that has not been measured, is late, or has failed.
const unreliable = time.Duration(math.MaxInt64)

// choice is the part of an exchange that says when its message leaves. It is zero unless the owner is busy.
type choice struct {
	peer        *peerPace
	floor, mean time.Duration // the latencies to expect of the peer; see peerPace
	held        bool          // the message may wait
	needed      bool          // the batch relies on the response
	answered    bool          // guarded by the lock of pacing
}

// holdSpares marks the messages that the batch does not need for its commit. It returns how long the others may take
// before the held ones are released, or 0 if none is held.
func (b *batch) holdSpares(now time.Time) (patience time.Duration) {
	p, others := &b.server.pacing, b.targets[1:]
	b.began = now
	busy := p.assess(others, len(b.commits) > 1 || b.commits[0].busy, now)
	if !busy {
		return 0
	}
	for i := range b.spans {
		b.spans[i].setDemand(others)
	}
	cover(others)
	usual := p.noteSent(others, now)
	if !slices.ContainsFunc(others, func(to *exchange) bool { return to.held }) {
		return 0
	}
	return max(3*usual, b.server.Config.HedgeDelay)
}

// setDemand decides how many peers must get the span at once, and how slow they may be.
func (sp *span) setDemand(others []*exchange) {
	latencies := make([]time.Duration, 0, 8)
	for _, to := range others {
		if slices.Contains(to.spans, sp) {
			latencies = append(latencies, to.mean)
		}
	}
	slices.Sort(latencies)
	sp.missing, sp.slowest = len(latencies), unreliable
	need := 0
	for _, c := range sp.commits {
		if c.urgent || c.need <= c.asked/2 { // without a majority, a write is at risk until the others have it
			return
		}
		need = max(need, c.need-1)
	}
	if need == 0 || need >= len(latencies) || latencies[need-1] == unreliable {
		return
	}
	// Saving a message is worth a little time, but not a trip to a more distant region, or the wait for a slow disk.
	// A peer is passed over only if it is slower at its best than the others on average, so that jitter excludes none.
	sp.missing, sp.slowest = need, latencies[need-1]+time.Millisecond
}

// cover chooses held messages to send at once, until no span misses a peer. This is the set cover problem, and the
// greedy choice is nearly always optimal for so few spans.
func cover(others []*exchange) {
	for _, to := range others {
		if !to.held {
			to.choose()
		}
	}
	for range others {
		var best *exchange
		most := 0
		for _, to := range others {
			n := to.gain()
			if n > most || n > 0 && n == most && to.mean < best.mean {
				best, most = to, n
			}
		}
		if best == nil {
			return
		}
		best.choose()
	}
}

// helps reports whether one of the message's spans still needs a peer like its receiver.
func (x *exchange) helps(sp *span) bool { return sp.missing > 0 && x.floor <= sp.slowest }

// gain returns the number of spans that choosing the message would help.
func (x *exchange) gain() (n int) {
	for _, sp := range x.spans {
		if x.held && x.helps(sp) {
			n++
		}
	}
	return n
}

// choose makes the message leave at once.
func (x *exchange) choose() {
	x.held = false
	for _, sp := range x.spans {
		if x.helps(sp) {
			sp.missing--
			x.needed = true
		}
	}
}

// watchChosen releases the held messages if a chosen peer has not responded in time. Other replicas cannot make up for
// a slow local store, so that releases nothing.
func (b *batch) watchChosen(patience time.Duration) {
	s := b.server
	b.users.Add(1)
	b.watch = s.Delay(patience, func() {
		late := s.pacing.noteLate(b.targets[1:])
		if late {
			b.sendHeld()
		}
		b.release()
	})
}

// endWatch undoes watchChosen when all commits have been decided.
func (b *batch) endWatch() {
	if b.watch == nil {
		return
	}
	canceled := b.server.Cancel(b.watch)
	if canceled {
		b.release()
	}
}

// noteResponse records how a replica, which may be this server, has responded. After an error, the outcome of a commit
// may depend on the held messages.
func (b *batch) noteResponse(from *exchange, failed bool) {
	if from.peer != nil {
		b.server.pacing.noteResponse(from, failed, b.began, b.server.Steady())
	}
	if failed && !from.held {
		b.sendHeld()
	}
}

// sendHeld makes the transport send the batch's held messages now.
func (b *batch) sendHeld() {
	for _, to := range b.targets[1:] {
		if to.held {
			b.server.Peers.Flush(to.member.Addr)
		}
	}
}
