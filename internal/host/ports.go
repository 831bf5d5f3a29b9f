package host

import (
	"cmp"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/rpc/gossip"
)

// ports holds the listeners that a server binds before it changes anything on disk. The frontends bind theirs later.
type ports struct {
	listener       net.Listener     // for servers and clients
	adminListener  net.Listener     // nil if operators have no address of their own
	gossipListener *gossip.Listener // nil if the server does not gossip
}

// bindPorts binds the addresses, and checks that those of the frontends are free.
func bindPorts(cfg Config, o Options) (_ ports, err error) {
	p := ports{listener: o.Listener}
	defer func() {
		if err != nil {
			p.close()
		}
	}()
	if p.listener == nil {
		if p.listener, err = listen("listen", o.place.BindAddr(cfg.Listen)); err != nil {
			return p, err
		}
	}
	if cfg.HasAdmin() {
		if p.adminListener, err = listen("admin", cfg.Admin); err != nil {
			return p, err
		}
	}
	if p.gossipListener, err = listenForGossip(cfg, o.AnyGossip); err != nil || o.SpareDoors {
		return p, err
	}
	for _, a := range cfg.doors() {
		l, err := listen(a.setting, a.addr)
		if err != nil {
			return p, err
		}
		_ = l.Close() // it has accepted nothing
	}
	return p, nil
}

// listenForGossip returns nil if the server does not gossip.
func listenForGossip(cfg Config, anyPort bool) (*gossip.Listener, error) {
	addr := cfg.GossipAddr()
	if addr == "" {
		return nil, nil
	}
	l, err := gossip.Listen(addr)
	if platform.IsPortUnavailable(err) && anyPort && cfg.Gossip == "" {
		host, _, _ := net.SplitHostPort(addr)
		l, err = gossip.Listen(net.JoinHostPort(host, "0"))
	}
	if err != nil {
		return nil, &ListenError{Setting: "gossip", Addr: addr, Err: err}
	}
	return l, nil
}

// directAddr returns the address at which the server accepts connections, which it advertises unless it is a guest.
func (p ports) directAddr(cfg Config) string {
	return cmp.Or(cfg.Advertise, p.listener.Addr().String())
}

// adminAddr returns the address for operators, or "" if there is none.
func (p ports) adminAddr() string {
	if p.adminListener == nil {
		return ""
	}
	return p.adminListener.Addr().String()
}

// gossipAddr returns where others reach the process's gossip; empty if there is none.
func (p ports) gossipAddr(cfg Config) string {
	switch {
	case p.gossipListener == nil:
		return ""
	case cfg.GossipAdvertise != "":
		return cfg.GossipAdvertise
	}
	bound := p.gossipListener.Addr()
	if host, _, err := net.SplitHostPort(cfg.Advertise); err == nil {
		_, port, _ := net.SplitHostPort(bound)
		return net.JoinHostPort(host, port)
	}
	return bound
}

// close ignores errors, because a listener's server may have closed it already.
func (p ports) close() {
	if p.gossipListener != nil {
		_ = p.gossipListener.Shutdown()
	}
	for _, l := range []net.Listener{p.listener, p.adminListener} {
		if l != nil {
			_ = l.Close()
		}
	}
}

// ListenError says that an address cannot be bound.
type ListenError struct {
	Setting string // the flag of chordd that has the address: listen, gossip or admin
	Addr    string
	Err     error
}

// Error implements error.
func (e *ListenError) Error() string { return fmt.Sprintf("%s: %v", e.Setting, e.Err) }

// Unwrap returns what the operating system has said.
func (e *ListenError) Unwrap() error { return e.Err }

// listen binds the address of a setting.
func listen(setting, addr string) (net.Listener, error) {
	l, err := network.Listen("tcp", addr)
	if err != nil {
		return nil, &ListenError{Setting: setting, Addr: addr, Err: err}
	}
	return l, nil
}

// acceptors holds the goroutines that accept connections.
type acceptors struct {
	running sync.WaitGroup
	fail    func(error) // stops the server
}

func (a *acceptors) start(serve func() error) {
	a.running.Go(func() {
		if err := serve(); err != nil {
			a.fail(err)
		}
	})
}

// handover is a listener that can pass its port to a successor. A gRPC or HTTP server closes its listener when it stops,
// and binding the address again could fail, because another program may have taken it in between.
type handover struct {
	*port
	handedOver atomic.Bool
	closed     chan struct{}
	closeOnce  sync.Once
}

// port accepts connections for a handover and its successor.
type port struct {
	net.Listener
	accepted chan accepted
	closing  chan struct{}
}

type accepted struct {
	conn net.Conn
	err  error
}

// newHandover wraps a listener, which may be nil.
func newHandover(l net.Listener) net.Listener {
	if l == nil {
		return nil
	}
	p := &port{Listener: l, accepted: make(chan accepted), closing: make(chan struct{})}
	go p.run()
	return &handover{port: p, closed: make(chan struct{})}
}

// handOver returns the successor of a result of newHandover. Closing l then leaves the port open.
func handOver(l net.Listener) net.Listener {
	r, ok := l.(*handover)
	if !ok {
		return nil
	}
	r.handedOver.Store(true)
	return &handover{port: r.port, closed: make(chan struct{})}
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
func (r *handover) Accept() (net.Conn, error) {
	select {
	case a := <-r.accepted:
		return a.conn, a.err
	case <-r.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (r *handover) Close() (err error) {
	r.closeOnce.Do(func() {
		close(r.closed)
		if !r.handedOver.Load() {
			close(r.closing)
			err = r.Listener.Close()
		}
	})
	return err
}
