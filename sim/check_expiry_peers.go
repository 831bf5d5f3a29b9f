package sim

import (
	"fmt"
	"time"

	"github.com/chordkv/chord/node"
)

// Once a peer's clock has been wrong, neither versions nor expiries need be in true time, and CheckExpiry has one rule: no
// TTL ends before it has truly passed. The exceptions are those that no peer can avoid:
//
//   - A peer may hide a value by a clock that has run ahead, until it has met another peer.
//   - A TTL is short by as much as an unchecked clock was slow, if its peer was a ring by itself, or if the clock changed
//     before the peer met another.
//   - Nothing is judged once two clocks have been wrong in the same direction, or the only one has.

// peerClocks is what the check knows of the clocks and the TTLs of a ring.
type peerClocks struct {
	w      *World
	of     map[*Host]*peerClock
	ends   map[keyVersion]*time.Duration // the earliest virtual time at which an acknowledged TTL may end
	wrong  bool                          // a clock has been wrong
	misled bool                          // see the last exception
}

// keyVersion identifies a write. Concurrent offline writes of different keys can have the same version.
type keyVersion struct {
	key     string
	version node.Version
}

// peerClock outlasts the restarts of its peer.
type peerClock struct {
	offset time.Duration
	// fast and slow are the largest errors with which the clock has started or to which it has jumped, since the peer last
	// met another.
	fast, slow time.Duration
	wasFast    time.Duration    // when fast was last reset
	upset      time.Duration    // when the last start or jump was noticed
	unchecked  []*time.Duration // the ends of the offline writes that depend on the clock
}

func newPeerClocks(w *World) *peerClocks {
	return &peerClocks{w: w, of: make(map[*Host]*peerClock), ends: make(map[keyVersion]*time.Duration)}
}

// observe notices the clocks that have jumped. The host that is starting may be nil.
func (p *peerClocks) observe(starting *Host) {
	fast, slow, bound := 0, 0, p.w.options.Config.MaxClockAhead/2
	for _, h := range p.w.hosts {
		if p.of[h] == nil {
			p.of[h] = new(peerClock)
		}
		c, offset := p.of[h], h.Now().Sub(epoch)-p.w.now
		jumped := (offset - c.offset).Abs() > bound
		if jumped {
			for _, end := range c.unchecked {
				*end -= c.slow
			}
			c.offset, c.unchecked = offset, nil
		}
		if jumped || h == starting {
			c.fast, c.slow, c.upset = max(c.fast, offset), max(c.slow, -offset), p.w.now
		}
		if offset > bound {
			fast++
		} else if offset < -bound {
			slow++
		}
	}
	p.wrong = p.wrong || fast+slow > 0
	p.misled = p.misled || max(fast, slow) >= min(2, len(p.w.hosts))
}

// met notes that a peer has compared its clock with another's at the given time, and has since had time to store the result.
func (p *peerClocks) met(h *Host, at time.Duration) {
	if c := p.of[h]; at >= c.upset {
		if c.fast > 0 {
			c.wasFast = p.w.now
		}
		c.fast, c.slow, c.unchecked = 0, 0, nil
	}
}

// servedBy returns the clock of the peer that has executed an operation.
func (p *peerClocks) servedBy(op *Operation) *peerClock {
	if owner, ok := numberOf(op.Result.Owner.Addr); ok && !op.Result.Offline {
		return p.of[p.w.hosts[owner]]
	}
	return p.of[p.w.Host(op.From)]
}

// mayHide reports whether a get may have taken any TTL for expired. The receiver may be nil.
func (p *peerClocks) mayHide(op *Operation) bool {
	if p == nil || !p.wrong {
		return false
	}
	c := p.servedBy(op)
	return p.misled || c.fast > 0 || c.wasFast > op.Begin
}

// mayHaveExpired reports whether an acknowledged write may have expired at a virtual time.
func (w *World) mayHaveExpired(write *node.Record, at time.Duration) bool {
	at += w.options.Config.MaxClockAhead
	if p := w.clocks; write.Expires != 0 && p.wereWrong() {
		end := p.ends[keyVersion{string(write.Key), write.Version}]
		return p.misled || end == nil || *end <= at
	}
	return write.Expires != 0 && write.Expires <= millis(at)
}

// wereWrong reports whether a peer's clock has been wrong. The receiver may be nil.
func (p *peerClocks) wereWrong() bool { return p != nil && p.wrong }

// checkTTL records the end of an acknowledged TTL, or compares the result of a get with it.
func (c *Checker) checkTTL(op *Operation) {
	p, r := c.w.clocks, &op.Result
	if p == nil || op.Outcome != Done {
		return
	}
	p.observe(nil)
	write := keyVersion{string(op.Key), r.Version}
	if op.Kind == OpPut && op.TTL > 0 {
		end, clock := op.Begin+op.TTL, p.servedBy(op)
		if p.ends[write] = &end; r.Offline && clock.offset == -clock.slow {
			clock.unchecked = append(clock.unchecked, &end)
		} else {
			end -= clock.slow
		}
	}
	if end := p.ends[write]; op.Kind == OpGet && end != nil && !p.mayHide(op) {
		if early := *end - op.End - r.Left; early > c.cfg.MaxClockAhead {
			c.report(CheckExpiry, fmt.Sprintf("a get of %q ended at %v (offline: %v) and gave version %v another %v to live, which is %v too little",
				op.Key, op.End, r.Offline, r.Version, r.Left, early), op.From)
		}
	}
}
