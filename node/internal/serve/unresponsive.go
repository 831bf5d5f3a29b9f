package serve

import (
	"context"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// An owner whose machine has lost power or its network does not reject requests, but simply never responds. The ring
// may take seconds to replace it, and until then every operation on its keys would use up its client's whole timeout.
// Each attempt therefore gets only a part of that timeout, and an owner that misses an attempt is probed. If the owner
// also misses the probe, further operations on its keys fail immediately.

// attemptTimeout returns the timeout for the next attempt at another server. It is half of the client's remaining time,
// which leaves time for more attempts, but at least MinTimeout. It never exceeds the time that a healthy owner needs
// when it has to wait for an unresponsive replica. A server that runs late waits longer, because a retry would only add
// to its load.
func (s *Server) attemptTimeout(ctx context.Context) time.Duration {
	most := s.Config.ReplicaTimeout + s.Config.RingTimeout
	end, ok := ctx.Deadline()
	if !ok {
		return most
	}
	return min(most, max(end.Sub(s.Runtime.Now())/2, s.Config.MinTimeout)+s.Lateness.Grace(""))
}

// probe checks in the background whether a server that has missed an attempt is alive. If the server misses the first
// probe, it is marked as silent until it responds, or until MaxAttempts further probes have failed.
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

// HearBack clears the cached failures that involve the server at addr, because that server responds again.
func (s *Server) HearBack(addr string) {
	s.silent.Set(addr, false)
	s.KnownClosed.Reopen(addr)
}
