package host

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/chordkv/chord/internal/base/network"
)

var errSlowSource = errors.New("no answer from DNS in time")

// slowSource lets the DNS lookup of a --join source continue after a round has stopped waiting. A later round uses the
// answer, so a server finds its ring even if every lookup takes longer than sourceTimeout.
type slowSource struct {
	mu      sync.Mutex
	pending *sourceLookup // in flight, or finished but not used yet
	last    []string      // the latest answer that a round has used
}

type sourceLookup struct {
	done  chan struct{}
	addrs []string
	err   error
}

// resolve is like from.resolve. If ctx ends first, it returns the previous answer with an error.
func (s *slowSource) resolve(ctx context.Context, from source, r *net.Resolver) ([]string, error) {
	l, last := s.start(from, r)
	select {
	case <-l.done:
	case <-ctx.Done():
		return last, errSlowSource
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending == l {
		s.pending, s.last = nil, l.addrs
	}
	return l.addrs, l.err
}

func (s *slowSource) start(from source, r *net.Resolver) (_ *sourceLookup, last []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending == nil {
		l := &sourceLookup{done: make(chan struct{})}
		s.pending = l
		go func() {
			defer close(l.done)
			ctx, cancel := context.WithTimeout(context.Background(), network.LookupTimeout)
			defer cancel()
			l.addrs, l.err = from.resolve(ctx, r)
		}()
	}
	return s.pending, s.last
}
