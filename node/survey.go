package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/ring"
)

// survey classifies the responses from the peers that may know the ring.
type survey struct {
	members     []Hello // members of this server's ring, or of any ring if it has none yet
	waiting     []Hello // servers of the same cluster that are also looking for the ring
	founders    int     // servers waiting to bootstrap a ring of the same size, or to re-create this ring
	self        int     // addresses that lead to this server itself
	silent      int     // servers that did not respond, or responded with an error
	tlsMismatch int     // servers that are up, but failed with ErrEncryption
	errs        []error

	turns int // how many times resumeTurn has passed since the surveys first found a waiting server
}

// reason returns why the survey has found no member.
func (s survey) reason() error {
	errs := slices.Clone(s.errs)
	for _, h := range s.waiting {
		errs = append(errs, fmt.Errorf("%s: %w", h.Addr, ErrNotReady))
	}
	return errors.Join(errs...)
}

// survey performs a handshake with each address. It returns an error if a configured seed belongs to another cluster. A
// discovered address of another cluster is not an error, because it may lead to a different server next time.
func (j *Joiner) survey(ctx context.Context, addrs []string) (s survey, err error) {
	p := j.Process
	greetings := j.Greet(ctx, addrs)
	if len(addrs) > 0 && p.env.Events.Greeted != nil {
		p.env.Events.Greeted(greetings)
	}
	own, known := j.Around.Cluster()
	for _, g := range greetings {
		h, err := g.Hello, g.Err
		if err == nil && h.Process.Process == p.env.Identity.Process {
			if h.Addr == p.env.Address {
				s.self++
				s.errs = append(s.errs, fmt.Errorf("%s: that is this server's own address", g.Asked))
				continue
			}
			err = &TakenError{Addr: h.Addr}
		}
		if err == nil && known && !h.Cluster.IsZero() && h.Cluster != own {
			err = fmt.Errorf("%w: that server belongs to cluster %v, but this server belongs to %v", ErrWrongCluster, h.Cluster, own)
		}
		if errors.Is(err, ErrWrongCluster) {
			leftOut := p.leftBehind(&h)
			if leftOut {
				return survey{}, ErrLeftOut
			}
		}
		switch {
		case errors.Is(err, ErrWrongCluster) && slices.Contains(j.Seeds, g.Asked):
			return survey{}, fmt.Errorf("join %s: %w", g.Asked, err)
		case errors.Is(err, ErrEncryption) && !known:
			return survey{}, err
		case errors.Is(err, ErrEncryption):
			s.tlsMismatch++
			s.errs = append(s.errs, err)
		case err != nil:
			s.silent++
			s.errs = append(s.errs, fmt.Errorf("%s: %w", g.Asked, err))
		case h.Member:
			h.Addr = g.Asked // use the address that is known to work, not the advertised one
			s.members = append(s.members, h)
		case known && h.Cluster == own:
			s.waiting = append(s.waiting, h)
		default:
			bootstrapping := h.Expect > 0 && h.Expect == j.Expect
			recreating := known && h.Was == own
			if bootstrapping || recreating {
				s.founders++
			}
			s.errs = append(s.errs, fmt.Errorf("%s: %w", g.Asked, ErrNotReady))
		}
	}
	return s, nil
}

// leftBehind reports whether this server has no records, and bootstrapped a ring together with the given peer, which is
// now in a different ring. That happens if this server was the first to learn that all founders agreed, and crashed
// before it told any of them. The others have then bootstrapped without it.
func (p *Process) leftBehind(other *Hello) bool {
	if p.replica == nil {
		return false
	}
	if there, err := p.replica.Store.List(ring.FullArc(), Cursor{}, 1); err != nil || len(there) > 0 {
		return false
	}
	nodes := other.Process.Refs(other.Addr)
	return slices.ContainsFunc(p.replica.Promises.Within(ring.FullArc()), func(d Promise) bool {
		return slices.ContainsFunc(d.Group, func(m Member) bool {
			return m.Birth == replica.FoundersBirth && slices.ContainsFunc(nodes, func(r ring.Ref) bool { return r.ID == m.Process })
		})
	})
}

// mayBegin reports whether a server that uses discovery sources may create a ring alone. The operator must have set
// Expect to 1, and the sources must list this server and no other. A failed or empty source does not qualify, and
// neither does a source that lists an unresponsive server.
func (j *Joiner) mayBegin(l Lookout, s survey) bool {
	alone := !l.Gaps && (l.Own || s.self > 0) && s.self == len(l.Addrs)
	return j.Sources && j.Expect == 1 && alone
}

// mayResume reports whether a former ring member may stop looking for its ring and restart the ring alone. This is how
// a ring comes back after all its servers were stopped. The servers find each other waiting, and the one with the
// lowest ID goes first. Otherwise each would start a ring of its own (mutant ResumeAny).
//
// The argument waited is true if unresponsive servers have had enough time to respond.
func (j *Joiner) mayResume(s survey, waited bool) bool {
	own, known := j.Around.Cluster()
	if !known || own.IsZero() {
		return false
	}
	// Servers that are up but reject this server's TLS settings may be a running ring.
	if s.tlsMismatch > 0 {
		return false
	}
	// A server with configured seeds must have found another waiting server, because otherwise a network fault may be
	// the reason that nobody responds. A server that is still bootstrapping counts too. In that case, this server was
	// the first to learn that all founders agreed, and crashed before it told any of them. A sole survivor has no server
	// to wait for.
	if len(j.Seeds) > 0 && len(s.waiting)+s.founders == 0 && !j.Process.soleSurvivor() {
		return false
	}
	ahead := 0
	for _, h := range s.waiting {
		if bytes.Compare(h.Process.Process[:], j.Process.env.Identity.Process[:]) < 0 {
			ahead++
		}
	}
	if ahead > s.turns && !mutant.ResumeAny.On() {
		return false
	}
	return s.silent == 0 || waited
}
