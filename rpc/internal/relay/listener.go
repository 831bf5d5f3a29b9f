package relay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/tunnel"
	"github.com/chordkv/chord/rpc/internal/wire"
)

const (
	// chooseInterval is the time between two looks at the candidates.
	chooseInterval = 500 * time.Millisecond
	// lingerTime is how long the last bytes of a closed connection may take to reach the relay.
	lingerTime = 5 * time.Second
)

// ListenerConfig describes a guest.
type ListenerConfig struct {
	Guest      string          // its address
	Candidates func() []string // the servers that it knows; must not block
	// Connect returns a new connection to a relay. Its calls must not name the guest's address, because a relay refuses
	// a server that it cannot call back, and cannot call a guest back before it has registered.
	Connect func(addr string) (*grpc.ClientConn, error)
	Aliases *link.Aliases // of Connect
}

// Listener accepts the connections of a guest through its relays. It is safe for concurrent use.
type Listener struct {
	cfg     ListenerConfig
	run     uint64
	conns   chan net.Conn
	changed chan struct{}
	tasks   sync.WaitGroup

	life  context.Context // of the accepted connections
	open  context.Context // of the registrations
	close context.CancelFunc

	mu         sync.Mutex
	candidates map[string]*candidate
	duplicate  string // the relay that has reported another server with this identity
}

var _ net.Listener = (*Listener)(nil)

// NewListener returns a Listener whose connections end with life. The caller must call Run.
func NewListener(life context.Context, cfg ListenerConfig) *Listener {
	l := &Listener{
		cfg: cfg, run: rand.Uint64(), life: life,
		conns: make(chan net.Conn), changed: make(chan struct{}, 1), candidates: map[string]*candidate{},
	}
	l.open, l.close = context.WithCancel(life)
	return l
}

// Run keeps the guest registered until the Listener is closed. It returns when all connections have ended too.
func (l *Listener) Run() {
	defer l.tasks.Wait()
	for l.open.Err() == nil {
		l.choose()
		select {
		case <-l.changed:
		case <-time.After(chooseInterval):
		case <-l.open.Done():
		}
	}
}

// Status returns the guest's relays, or why it has none.
func (l *Listener) Status() contract.GuestStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := contract.GuestStatus{DuplicateAt: l.duplicate}
	for _, addr := range slices.Sorted(maps.Keys(l.candidates)) {
		c := l.candidates[addr]
		if c.registered {
			s.Relays = append(s.Relays, addr)
		}
		// A server's refusal says more than the silence of another.
		if c.err != nil && (s.Err == nil || errors.As(c.err, new(*wire.RemoteError))) {
			s.Err = c.err
		}
	}
	if len(s.Relays) > 0 {
		s.Err = nil
	}
	return s
}

// start registers at a candidate in the background. It requires mu.
func (l *Listener) start(addr string, c *candidate) {
	ctx, stop := context.WithCancel(l.open)
	c.stop = stop
	l.tasks.Go(func() {
		defer stop()
		err := l.register(ctx, addr, c)
		l.update(func() {
			c.stop, c.registered, c.failed, c.err = nil, false, time.Now(), err
			c.failures++
		})
	})
}

// update changes a candidate, and has the relays chosen again.
func (l *Listener) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	pace.Wake(l.changed)
}

// register accepts connections through one relay. It returns why the registration has ended or failed.
func (l *Listener) register(ctx context.Context, addr string, c *candidate) error {
	conn, err := l.cfg.Connect(addr)
	if err != nil {
		return err
	}
	bulk, err := l.cfg.Connect(addr) // which connects on first use
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	var accepted sync.WaitGroup
	defer l.tasks.Go(func() { // the connections outlive the registration, so a change of relays interrupts nothing
		accepted.Wait()
		_, _ = conn.Close(), bulk.Close() // nothing else closes them
	})
	notices, err := chordv1.NewRelayServiceClient(conn).Register(ctx, &chordv1.RegisterRequest{Relay: addr, Run: l.run})
	var first *chordv1.RelayNotice
	if err == nil {
		first, err = notices.Recv()
	}
	switch {
	case err != nil:
		return wire.ErrorFromStatus(ctx, addr, err, false)
	case first.GetDuplicate():
		l.update(func() { l.duplicate = addr })
		return fmt.Errorf("%s: %w", addr, ErrDuplicate)
	case first.GetRelay() != addr: // two registrations at one server would replace each other forever
		l.cfg.Aliases.Learn(addr, first.GetRelay())
		l.update(func() { c.advertised = first.GetRelay() })
		return fmt.Errorf("%s advertises the address %s", addr, wire.Clip(first.GetRelay()))
	}
	l.update(func() { c.registered, c.advertised, c.failures, c.err = true, "", 0, nil })
	// Bound: the loop ends with the stream.
	for {
		notice, err := notices.Recv()
		if err != nil {
			return fmt.Errorf("the connection to %s has ended", addr)
		}
		over := conn
		if notice.GetBulk() {
			over = bulk
		}
		accepted.Go(func() { l.carry(chordv1.NewRelayServiceClient(over), notice) })
	}
}

// carry accepts the connection that a notice announces, and copies its data until it ends.
func (l *Listener) carry(relay chordv1.RelayServiceClient, notice *chordv1.RelayNotice) {
	ctx, end := context.WithCancel(l.life)
	defer end()
	stream, err := relay.Accept(ctx)
	if err != nil {
		return // the caller gives up by itself
	}
	_ = stream.Send(&chordv1.RelayData{Connection: notice.GetConnection()}) // if it fails, so does the tunnel
	conn, carrier := tunnel.New(notice.GetSource())
	if !l.deliver(&streamConn{conn, func() { time.AfterFunc(lingerTime, end) }}) {
		return
	}
	carrier.Run(tunnel.Relay(stream))
	// Canceling the stream now would drop the last response of a server that is stopping.
	_ = stream.CloseSend() // it never fails
	pace.Pause(stream.Context(), lingerTime, nil)
}

// Serve accepts a connection that a caller at source has requested from the guest itself, and returns when it ends.
// A client on the guest's machine thus needs no relay.
func (l *Listener) Serve(ctx context.Context, caller Stream, source string) {
	conn, carrier := tunnel.New(source)
	defer context.AfterFunc(ctx, carrier.Close)()
	if l.deliver(conn) {
		carrier.Run(tunnel.Relay(caller))
	}
}

func (l *Listener) deliver(conn net.Conn) bool {
	select {
	case l.conns <- conn:
		return true
	case <-l.open.Done():
		return false
	}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. As with TCP, the accepted connections stay open.
func (l *Listener) Close() error {
	l.close()
	return nil
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return tunnel.Addr(l.cfg.Guest) }
