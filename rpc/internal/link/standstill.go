package link

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A process that stands still, or whose machine has lost power or its network, closes no connection: whoever waits for
// it would wait for as long as he can. So a peer that says nothing while calls wait is asked something that it can
// answer at once. If not a byte comes from it then, its connection is closed here, which ends them.

const (
	// A peer that says nothing for so long is asked.
	standstill = 250 * time.Millisecond
	// Together with that, it is more than TCP needs to send again what was lost in a second without network.
	AnswerTime = 1250 * time.Millisecond
	// When more bytes than this are under way, the question may be stuck behind them for another second.
	muchSent = 64 << 10
)

// ErrStandstill is why a connection was closed here on which nothing came.
var ErrStandstill = errors.New("it says nothing at all")

// pulse is what shows that a peer goes on, whatever connection it comes on.
type pulse struct {
	ask    func(ctx context.Context) error
	within time.Duration // that the peer has for an answer
	beats  atomic.Int64  // how often something has come from the peer
	sent   atomic.Int64  // bytes that were sent since
	silent atomic.Bool   // connections were closed because nothing came, and nothing has come on another since

	mu   sync.Mutex
	open map[net.Conn]struct{} // none if another dialer makes them
}

// connect makes a connection for gRPC that is counted.
func (p *pulse) connect(ctx context.Context, addr string) (net.Conn, error) {
	return p.connectFor(ctx, addr, keepaliveTimeout)
}

// connectFor makes a connection that is counted, and breaks if what was sent on it is not taken for so long.
func (p *pulse) connectFor(ctx context.Context, addr string, untaken time.Duration) (net.Conn, error) {
	conn, err := connect(ctx, addr)
	if err != nil {
		return nil, err
	}
	if err := LimitUnacknowledged(conn, untaken); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return p.count(conn), nil
}

func (p *pulse) count(conn net.Conn) net.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == nil {
		p.open = make(map[net.Conn]struct{})
	}
	p.open[conn] = struct{}{}
	return countedConn{conn, p}
}

// closeAll closes the connections. Whoever reads from them says why.
func (p *pulse) closeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for conn := range p.open {
		_ = conn.Close()
	}
}

// connected reports whether there is a connection.
func (p *pulse) connected() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.open) > 0
}

// countedConn is a connection to the peer that counts for its pulse.
type countedConn struct {
	net.Conn
	pulse *pulse
}

// Read implements net.Conn.
func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.pulse.beats.Add(1)
		c.pulse.sent.Store(0)
		c.pulse.silent.Store(false)
	}
	if errors.Is(err, net.ErrClosed) && c.pulse.silent.Load() {
		err = ErrStandstill
	}
	return n, err
}

// Write implements net.Conn.
func (c countedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.pulse.sent.Add(int64(n))
	return n, err
}

// Close implements net.Conn.
func (c countedConn) Close() error {
	c.pulse.mu.Lock()
	delete(c.pulse.open, c.Conn)
	c.pulse.mu.Unlock()
	return c.Conn.Close()
}

// check asks the peer and closes its connections if nothing comes. If the time for that is over much too late, this
// process has stood still itself, and knows nothing.
func (p *pulse) check(ctx context.Context) {
	beats, within, began := p.beats.Load(), p.within, time.Now()
	if !p.connected() {
		return
	}
	if p.sent.Load() > muchSent {
		within *= 2
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	late := errors.Is(p.ask(ctx), context.DeadlineExceeded) && time.Since(began) < within+standstill
	if late && beats == p.beats.Load() {
		p.silent.Store(true)
		p.closeAll()
	}
}
