package client

import (
	"context"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
)

// probeInterval is the pause between the probes of a server on which the client has watches. The sum of this pause and
// the time that the local server needs to declare a peer down is less than a second.
const probeInterval = 400 * time.Millisecond

// prober detects a server that hangs while the client waits on its watch streams. An idle stream is silent too, so the
// streams cannot show that. gRPC's keepalive would need 14 seconds, several times as long as a failover. All watches on
// a server share one probe.
//
// Only a client inside a server probes, for its blocked Redis commands. A server can have thousands of other clients,
// and each would cost it a connection and several requests per second.
type prober struct {
	mu      sync.Mutex
	current *probing // the latest series, if there has been one
}

// probing is a series of probes, which ends with the first failure or when the last watch has ended.
type probing struct {
	ctx     context.Context
	end     context.CancelCauseFunc
	watches int
}

// probe returns a context that ends, with the error as its cause, once the server fails to respond. The caller must
// call release when it no longer needs the context.
func (c *Client) probe(s *server) (responsive context.Context, release func()) {
	s.prober.mu.Lock()
	defer s.prober.mu.Unlock()
	p := s.prober.current
	if p == nil || p.ctx.Err() != nil {
		p = new(probing)
		p.ctx, p.end = context.WithCancelCause(c.ctx)
		s.prober.current = p
		go c.probeUntilFailure(p, s.addr)
	}
	p.watches++
	return p.ctx, func() {
		s.prober.mu.Lock()
		defer s.prober.mu.Unlock()
		p.watches--
		if p.watches == 0 {
			p.end(nil)
		}
	}
}

func (c *Client) probeUntilFailure(p *probing, addr string) {
	for {
		if pace.Sleep(p.ctx, probeInterval) != nil {
			return
		}
		_, err := c.askHello(p.ctx, addr)
		if err != nil && deadServer(err) {
			p.end(err)
		}
	}
}
