package serve

import (
	"context"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// An owner that is silent, because its machine has lost power or its network, would cost each operation on its keys all
// the time that the client has, until the ring has closed over that owner, which may take seconds. So an attempt takes
// a part of that time, and an owner that does not answer by then is asked whether it is alive. If it does not say so
// soon, further operations on its keys fail at once.

// limit returns how long the next attempt at another process may take: half of what the client has left, so that there
// is time for more attempts, but at least MinTimeout. The owner may itself wait for a member that does not answer, so
// it gets no longer than that takes.
func (s *Server) attemptTimeout(ctx context.Context) time.Duration {
	most := s.Config.ReplicaTimeout + s.Config.RingTimeout
	end, ok := ctx.Deadline()
	if !ok {
		return most
	}
	return min(most, max(end.Sub(s.Runtime.Now())/2, s.Config.MinTimeout))
}

// missed asks a process that has not answered an operation in time whether it is alive, until it says so or MaxAttempts
// are over.
func (s *Server) probe(to ring.Ref) {
	if s.Context.Err() != nil {
		return
	}
	first := s.probing.Set(to.Addr, true)
	if !first {
		return
	}
	ask := func(ctx context.Context) error {
		_, err := s.Peers.Neighbors(ctx, to)
		return err
	}
	s.Runtime.Go(func() {
		defer s.probing.Set(to.Addr, false)
		if err := s.Timed(s.Context, to, s.FirstTimeout(to), ask); !kv.Dead(err) {
			return
		}
		s.silent.Set(to.Addr, true)
		defer s.silent.Set(to.Addr, false)
		for range s.Config.MaxAttempts {
			if err := s.CallRing(s.Context, to, ask); !kv.Dead(err) {
				return
			}
			if err := s.Runtime.Sleep(s.Context, s.Jitter(s.Config.RingTimeout/4)); err != nil {
				return
			}
		}
	})
}

// HearBack forgets the failures that the server at addr has caused, because that server responds again.
func (s *Server) HearBack(addr string) {
	s.silent.Set(addr, false)
	s.KnownClosed.Reopen(addr)
}
