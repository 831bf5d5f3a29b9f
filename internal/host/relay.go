package host

import (
	"net"
	"sync"
	"sync/atomic"
)

// relay is a listener that can pass its port to a successor. A gRPC or HTTP server closes its listener when it stops,
// and binding the address again could fail, because another program may have taken it in between.
type relay struct {
	*port
	handedOver atomic.Bool
	closed     chan struct{}
	closeOnce  sync.Once
}

// port accepts connections for a relay and its successor.
type port struct {
	net.Listener
	accepted chan accepted
	closing  chan struct{}
}

type accepted struct {
	conn net.Conn
	err  error
}

// newRelay wraps a listener, which may be nil.
func newRelay(l net.Listener) net.Listener {
	if l == nil {
		return nil
	}
	p := &port{Listener: l, accepted: make(chan accepted), closing: make(chan struct{})}
	go p.run()
	return &relay{port: p, closed: make(chan struct{})}
}

// handOver returns the successor of a result of newRelay. Closing l then leaves the port open.
func handOver(l net.Listener) net.Listener {
	r, ok := l.(*relay)
	if !ok {
		return nil
	}
	r.handedOver.Store(true)
	return &relay{port: r.port, closed: make(chan struct{})}
}

func (p *port) run() {
	for {
		conn, err := p.Listener.Accept()
		select {
		case p.accepted <- accepted{conn, err}: // the receiver decides whether to retry after an error
		case <-p.closing:
			if err == nil {
				_ = conn.Close() // nothing was read or written
			}
			return
		}
	}
}

// Accept implements net.Listener.
func (r *relay) Accept() (net.Conn, error) {
	select {
	case a := <-r.accepted:
		return a.conn, a.err
	case <-r.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (r *relay) Close() (err error) {
	r.closeOnce.Do(func() {
		close(r.closed)
		if !r.handedOver.Load() {
			close(r.closing)
			err = r.Listener.Close()
		}
	})
	return err
}
