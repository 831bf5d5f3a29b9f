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

// survey is how processes have answered that may know the ring.
type survey struct {
	members     []Hello // members of the ring, or of any ring if this process belongs to none yet
	waiting     []Hello // processes of the own cluster that look for the ring, too
	founders    int     // processes that wait to start a ring as large as this one wants, or to found its ring anew
	self        int     // addresses that lead to this process itself
	silent      int     // processes that did not answer, or not as they should
	tlsMismatch int     // processes that are there, and do not understand this one: ErrEncryption
	errs        []error

	turns int // how many times resumeTurn has passed since the surveys first found a waiting process
}

// reason returns why the survey has found no member.
func (s survey) reason() error {
	errs := slices.Clone(s.errs)
	for _, h := range s.waiting {
		errs = append(errs, fmt.Errorf("%s: %w", h.Addr, ErrNotReady))
	}
	return errors.Join(errs...)
}

// survey asks the processes at the addresses who they are. It returns an error if a seed belongs to another cluster.
// An address from elsewhere may lead to another process next time.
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
		switch {
		case errors.Is(err, ErrWrongCluster) && p.leftBehind(&h):
			return survey{}, ErrLeftOut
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
			h.Addr = g.Asked // the address that works from here, rather than the one that the process names
			s.members = append(s.members, h)
		case known && h.Cluster == own:
			s.waiting = append(s.waiting, h)
		default:
			if h.Expect > 0 && h.Expect == j.Expect || known && h.Was == own {
				s.founders++
			}
			s.errs = append(s.errs, fmt.Errorf("%s: %w", g.Asked, ErrNotReady))
		}
	}
	return s, nil
}

// leftBehind reports whether this process has no records, and has founded a ring with the process of other, which is
// in another ring by now. Then this process was killed as the first to know that all had agreed, and the others have
// begun without it.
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

// mayBegin decides whether a process with sources begins a ring alone: an operator has told it to, and the sources
// name no other process. A source that fails or is empty does not count as that, nor does one that names a process
// that does not answer.
func (j *Joiner) mayBegin(l Lookout, s survey) bool {
	alone := !l.Gaps && (l.Own || s.self > 0) && s.self == len(l.Addrs)
	return j.Sources && j.Expect == 1 && alone
}

// mayResume decides whether a process that was a member stops looking for its ring, and takes up its place alone. So
// a ring comes back after all its processes were stopped: they find only each other waiting, and the one with the
// lowest id begins. A process that was told whom to join must have found another one that waits, because the network
// may be why none answers. That may also be a process that still waits to start the ring: then this one was the
// first to know that all agree, and crashed before another heard of it. waited says that silent processes had the
// time to answer. Processes that are there, and only do not understand this one, may be a ring.
func (j *Joiner) mayResume(s survey, waited bool) bool {
	own, known := j.Around.Cluster()
	if !known || own.IsZero() || s.tlsMismatch > 0 || len(s.waiting)+s.founders == 0 && len(j.Seeds) > 0 {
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
