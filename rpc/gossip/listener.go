package gossip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/lateness"
)

// Listener is a server's gossip endpoint, which uses one port for both UDP packets and TCP streams. It implements
// memberlist.Transport, and drops all traffic from other clusters. Until it is passed to [Start], a Listener only
// reserves the address and accepts no traffic.
type Listener struct {
	udp     network.UDPConn
	tcp     net.Listener
	packets chan *memberlist.Packet
	streams chan net.Conn
	traffic Traffic
	tasks   sync.WaitGroup
	stop    chan struct{} // closed by Shutdown

	member atomic.Pointer[membership] // nil until a Gossip is started

	lateness atomic.Pointer[lateness.Signal] // see SetLateness; may be nil

	mu    sync.Mutex
	conns map[net.Conn]struct{} // that are open, so that Shutdown ends what waits on them
	ended bool
}

// membership is what the Listener needs to know of the Gossip that uses it.
type membership struct {
	label     string
	secure    *secure // nil: gossip is not encrypted
	advertise netip.AddrPort
	foreign   func(addr, cluster string)
}

var _ memberlist.NodeAwareTransport = (*Listener)(nil)

// Traffic holds the traffic counters of a Listener.
type Traffic struct {
	SentBytes, ReceivedBytes atomic.Uint64 // bytes in UDP packets; the rare TCP streams are not counted
	Refused                  atomic.Uint64 // packets and streams that did not come from this cluster
}

const (
	maxStreams    = 128             // that others may have open
	greetTimeout  = 2 * time.Second // until the label of a stream has come
	refuseTimeout = time.Second     // for the other side to read why it was refused
	maxPacket     = 64 << 10
	bindAttempts  = 10 // to find a port that is free for both protocols
)

// Listen binds addr (HOST:PORT) for UDP and TCP. Port 0 selects a port that is free for both. It returns the same
// errors as net.Listen.
func Listen(addr string) (*Listener, error) {
	tcpAddr, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	for range bindAttempts {
		l := &Listener{
			packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), stop: make(chan struct{}), conns: map[net.Conn]struct{}{},
		}
		if l.tcp, err = network.Listen("tcp", tcpAddr.String()); err != nil {
			return nil, err
		}
		bound := l.tcp.Addr().(*net.TCPAddr)
		if l.udp, err = network.ListenUDP(&net.UDPAddr{IP: tcpAddr.IP, Port: bound.Port, Zone: tcpAddr.Zone}); err == nil {
			l.tasks.Go(l.receive)
			l.tasks.Go(l.accept)
			return l, nil
		}
		_ = l.tcp.Close() // nothing has happened on it yet
		if tcpAddr.Port != 0 {
			break // else the kernel chose one that somebody else has for UDP
		}
	}
	return nil, err
}

// Internal is for Chord's own packages. It is not part of the released API, and neither is its result.
func (l *Listener) Internal(contract.InModule) listenerInternals { return listenerInternals{l} }

type listenerInternals struct{ l *Listener }

// SetLateness adds the signal's grace to the timeouts of streams. Before memberlist suspects a member, it waits for a ping
// on a stream. An overloaded machine therefore slows the probes down, instead of making them report deaths.
func (i listenerInternals) SetLateness(s lateness.Signal) { i.l.lateness.Store(&s) }

func (l *Listener) signal() lateness.Signal {
	if s := l.lateness.Load(); s != nil {
		return *s
	}
	return lateness.Unmeasured{}
}

// withGrace extends the timeout of a stream. It is negative if backOff has used it up.
func (l *Listener) withGrace(timeout time.Duration) time.Duration {
	if timeout < 0 {
		timeout = streamTimeout
	}
	return timeout + l.signal().Grace(lateness.AnyPeer)
}

// backOff delays the ping on a stream, and with it all further probes, while many servers run late. Most probes then miss
// their timeout, and each of those pings costs a handshake.
func (l *Listener) backOff() {
	if s := l.signal(); s.Widespread() {
		select {
		case <-time.After(s.Grace(lateness.AnyPeer)):
		case <-l.stop:
		}
	}
}

// Addr returns the bound address as HOST:PORT.
func (l *Listener) Addr() string { return l.tcp.Addr().String() }

// Traffic returns the traffic counters.
func (l *Listener) Traffic() *Traffic { return &l.traffic }

// Shutdown implements memberlist.Transport. It closes all sockets and waits for the Listener's goroutines to exit. It
// is safe to call more than once.
func (l *Listener) Shutdown() error {
	for _, conn := range l.end() {
		_ = conn.Close() // whoever waits for it finds out
	}
	_ = l.udp.Close()
	_ = l.tcp.Close()
	l.tasks.Wait()
	return nil
}

// end lets no more streams begin, and returns those that are open.
func (l *Listener) end() []net.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.ended {
		l.ended = true
		close(l.stop)
	}
	return slices.Collect(maps.Keys(l.conns))
}

// receive takes packets and hands those of the own cluster on.
func (l *Listener) receive() {
	buf := make([]byte, maxPacket)
	for {
		n, from, err := l.udp.ReadFromUDPAddrPort(buf)
		now := time.Now()
		if err != nil {
			if l.pause(err) {
				continue
			}
			return
		}
		l.traffic.ReceivedBytes.Add(uint64(n))
		m := l.member.Load()
		if m == nil || n == 0 {
			continue
		}
		packet, label, err := memberlist.RemoveLabelHeaderFromPacket(append([]byte(nil), buf[:n]...)) // memberlist keeps it
		if err != nil || label != m.label {
			l.refuse(m, from.String(), label)
			continue
		}
		if m.secure != nil {
			if packet, err = m.secure.packets.Open(label, packet); err != nil {
				l.traffic.Refused.Add(1)
				continue
			}
		}
		select {
		case l.packets <- &memberlist.Packet{Buf: packet, From: net.UDPAddrFromAddrPort(from), Timestamp: now}:
		case <-l.stop:
			return
		}
	}
}

// accept takes streams and has each looked at by a goroutine of its own.
func (l *Listener) accept() {
	for {
		conn, err := l.tcp.Accept()
		if err != nil {
			if l.pause(err) {
				continue
			}
			return
		}
		m := l.member.Load()
		tracked := l.track(conn, maxStreams)
		if m == nil || tracked == nil {
			_ = conn.Close() // too early, too late or too many: the other side tries again
			continue
		}
		l.tasks.Go(func() { l.greet(m, tracked) })
	}
}

// pause waits a little after an error of a listening socket, such as too many open files; it reports false if there is
// no point in going on.
func (l *Listener) pause(err error) bool {
	if errors.Is(err, net.ErrClosed) {
		return false
	}
	select {
	case <-time.After(100 * time.Millisecond):
		return true
	case <-l.stop:
		return false
	}
}

// greet hands a stream on if it is of the own cluster. To another one it answers with the own label, which is no answer
// that memberlist knows: see dialed.
func (l *Listener) greet(m *membership, conn *trackedConn) {
	_ = conn.SetDeadline(time.Now().Add(greetTimeout)) // memberlist sets its own
	text, err := net.Conn(conn), error(nil)
	if m.secure != nil {
		if text, err = m.secure.accepted(context.Background(), conn); err != nil {
			l.traffic.Refused.Add(1)
			_ = conn.Close()
			return
		}
	}
	stream, label, err := memberlist.RemoveLabelHeaderFromStream(text)
	if err != nil || label != m.label {
		l.refuse(m, conn.RemoteAddr().String(), label)
		if err == nil {
			l.explain(m, text)
		}
		_ = conn.Close()
		return
	}
	select {
	case l.streams <- stream:
	case <-l.stop:
		_ = conn.Close()
	}
}

// explain tells the other side whom it has reached. What that has sent is read to its end, or the answer would be lost
// with it.
func (l *Listener) explain(m *membership, conn net.Conn) {
	_ = conn.SetDeadline(time.Now().Add(refuseTimeout))
	half, ok := conn.(interface{ CloseWrite() error })
	if memberlist.AddLabelHeaderToStream(conn, m.label) == nil && ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(conn, 1<<20)) // until it has hung up
	}
}

// refuse counts what is not of the own cluster, and reports it if it is of another one.
func (l *Listener) refuse(m *membership, from, label string) {
	l.traffic.Refused.Add(1)
	if label != "" {
		m.foreign(from, label)
	}
}

// track remembers a stream until it is closed; nil if so many are open already, or the Listener is shut down.
func (l *Listener) track(conn net.Conn, most int) *trackedConn {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended || len(l.conns) >= most {
		return nil
	}
	t := &trackedConn{Conn: conn, l: l}
	l.conns[t] = struct{}{}
	return t
}

type trackedConn struct {
	net.Conn
	l *Listener
}

// SetDeadline implements net.Conn, and adds the grace.
func (c *trackedConn) SetDeadline(t time.Time) error {
	if !t.IsZero() {
		t = time.Now().Add(c.l.withGrace(time.Until(t)))
	}
	return c.Conn.SetDeadline(t)
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.l.mu.Lock()
	delete(c.l.conns, c)
	c.l.mu.Unlock()
	return c.Conn.Close()
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (l *Listener) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	a := l.member.Load().advertise
	return net.IP(a.Addr().Unmap().AsSlice()), int(a.Port()), nil
}

// WriteTo implements memberlist.Transport.
func (l *Listener) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, err
	}
	if m := l.member.Load(); m.secure != nil {
		if b, err = m.secure.seal(b); err != nil {
			return time.Time{}, err
		}
	}
	n, err := l.udp.WriteToUDPAddrPort(b, to)
	l.traffic.SentBytes.Add(uint64(n))
	return time.Now(), err
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (l *Listener) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return l.WriteTo(b, a.Addr)
}

// PacketCh implements memberlist.Transport.
func (l *Listener) PacketCh() <-chan *memberlist.Packet { return l.packets }

// StreamCh implements memberlist.Transport.
func (l *Listener) StreamCh() <-chan net.Conn { return l.streams }

// DialTimeout implements memberlist.Transport.
func (l *Listener) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), l.withGrace(timeout))
	defer cancel()
	conn, err := network.Dial(network.WithCaller(ctx, l.tcp.Addr().String()), "tcp", addr)
	if err != nil {
		return nil, err
	}
	t := l.track(conn, 2*maxStreams) // others cannot use up half of them
	if t == nil {
		_ = conn.Close()
		return nil, fmt.Errorf("gossip with %s: %w", addr, net.ErrClosed)
	}
	m, text := l.member.Load(), net.Conn(t)
	if m.secure != nil {
		if text, err = m.secure.opened(ctx, t); err != nil {
			_ = t.Close()
			return nil, fmt.Errorf("gossip with %s: %w", addr, err)
		}
	}
	return &dialed{Conn: text, in: text, addr: addr, m: m, l: l}, nil
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (l *Listener) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return l.DialTimeout(a.Addr, timeout)
}

// dialed is a stream that this process has opened. A process of another cluster answers with its label.
type dialed struct {
	net.Conn
	in     io.Reader
	addr   string
	m      *membership
	l      *Listener
	greets sync.Once
	err    error
}

// Read implements net.Conn.
func (d *dialed) Read(b []byte) (int, error) {
	d.greets.Do(func() {
		stream, label, err := memberlist.RemoveLabelHeaderFromStream(d.Conn)
		switch {
		case err != nil:
			d.err = err
		case label != "":
			d.l.refuse(d.m, d.addr, label)
			d.err = fmt.Errorf("%s belongs to cluster %s, but this server belongs to %s", d.addr, label, d.m.label)
		default:
			d.in = stream
		}
	})
	if d.err != nil {
		return 0, d.err
	}
	return d.in.Read(b)
}
