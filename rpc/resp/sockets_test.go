package resp

import (
	"cmp"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chordkv/chord/rpc/internal/epoll"
	"github.com/chordkv/chord/rpc/internal/rawio"
)

// This file lets tests use real sockets and a real epoll set in virtual time, so that they cover the event loops and
// still do not depend on the speed of the machine. Virtual time does not advance while a goroutine waits for the
// operating system, so nothing here does. Instead, each system call wakes the goroutines that may now make progress.
// That is enough for Unix sockets, which deliver data before the sender's call returns.

// notifier announces changes to any number of goroutines.
type notifier struct {
	mu      sync.Mutex
	changed chan struct{}
}

func (n *notifier) notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.changed != nil {
		close(n.changed)
		n.changed = nil
	}
}

// until calls done now and after each change, until it reports true.
func (n *notifier) until(done func() bool) {
	for {
		n.mu.Lock()
		if n.changed == nil {
			n.changed = make(chan struct{})
		}
		changed := n.changed
		n.mu.Unlock()
		if done() {
			return
		}
		<-changed
	}
}

// alarm is a deadline that a notifier announces.
type alarm struct {
	mu    sync.Mutex
	at    time.Time
	timer *time.Timer
}

func (a *alarm) set(at time.Time, n *notifier) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.timer != nil {
		a.timer.Stop()
	}
	if a.at = at; !at.IsZero() {
		a.timer = time.AfterFunc(time.Until(at), n.notify)
	}
}

func (a *alarm) due() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.at.IsZero() && !time.Now().Before(a.at)
}

// socketListener accepts the sockets that its method dial creates.
type socketListener struct {
	accepted chan net.Conn
	loops    notifier
}

func newSocketListener() *socketListener { return &socketListener{accepted: make(chan net.Conn)} }

func (*socketListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 6379} }

func (l *socketListener) Accept() (net.Conn, error) {
	if c, ok := <-l.accepted; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *socketListener) Close() error {
	close(l.accepted)
	return nil
}

// dial returns the client's end of a new connection.
func (l *socketListener) dial(t *testing.T) *socket {
	var ends [2]*socket
	for i, c := range socketPair(t) {
		raw, err := c.SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		ends[i] = &socket{conn: c, raw: raw, listener: l}
	}
	ends[0].peer, ends[1].peer = ends[1], ends[0]
	t.Cleanup(func() { _ = ends[0].Close() })
	l.accepted <- ends[1]
	ends[1].attempted.until(func() bool { return ends[1].reads.Load() > 0 }) // so that an event loop gets the first input
	return ends[0]
}

// socket is one end of a connection.
type socket struct {
	conn     *net.UnixConn
	raw      syscall.RawConn
	peer     *socket
	listener *socketListener

	ready           notifier
	readBy, writeBy alarm
	reads           atomic.Int64 // attempts
	attempted       notifier     // of reads
}

func (s *socket) LocalAddr() net.Addr                   { return s.listener.Addr() }
func (s *socket) RemoteAddr() net.Addr                  { return s.listener.Addr() }
func (s *socket) SyscallConn() (syscall.RawConn, error) { return rawSocket{s}, nil }

func (s *socket) wakeOthers() {
	s.peer.ready.notify()
	s.listener.loops.notify()
}

func (s *socket) Read(b []byte) (n int, err error) {
	failed := rawSocket{s}.Read(func(fd uintptr) bool {
		n, err = rawio.Read(fd, b)
		return err != syscall.EAGAIN
	})
	if n == 0 && len(b) > 0 {
		return 0, cmp.Or(failed, err, io.EOF)
	}
	return n, nil
}

func (s *socket) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		failed := rawSocket{s}.Write(func(fd uintptr) bool {
			var n int
			n, err = rawio.Write(fd, b[written:])
			if written += n; n > 0 {
				s.wakeOthers()
			}
			return err != syscall.EAGAIN
		})
		err = cmp.Or(failed, err)
	}
	return written, err
}

func (s *socket) CloseWrite() error {
	defer s.wakeOthers()
	return s.conn.CloseWrite()
}

func (s *socket) Close() error {
	defer s.wakeOthers()
	defer s.ready.notify()
	return s.conn.Close()
}

func (s *socket) SetDeadline(t time.Time) error {
	return cmp.Or(s.SetReadDeadline(t), s.SetWriteDeadline(t))
}

func (s *socket) SetReadDeadline(t time.Time) error {
	s.readBy.set(t, &s.ready)
	return nil
}

func (s *socket) SetWriteDeadline(t time.Time) error {
	s.writeBy.set(t, &s.ready)
	return nil
}

// rawSocket is the syscall.RawConn of a socket.
type rawSocket struct{ s *socket }

func (r rawSocket) Control(f func(fd uintptr)) error {
	defer r.s.wakeOthers()
	return r.s.raw.Control(f)
}

func (r rawSocket) Write(f func(fd uintptr) bool) error { return r.repeat(&r.s.writeBy, f) }

func (r rawSocket) Read(f func(fd uintptr) bool) error {
	return r.repeat(&r.s.readBy, func(fd uintptr) bool {
		defer r.s.attempted.notify()
		defer r.s.reads.Add(1)
		return f(fd)
	})
}

func (r rawSocket) repeat(deadline *alarm, f func(fd uintptr) bool) (err error) {
	defer r.s.wakeOthers()
	r.s.ready.until(func() (done bool) {
		if err = os.ErrDeadlineExceeded; !deadline.due() {
			err = r.s.raw.Control(func(fd uintptr) { done = f(fd) })
		}
		return done || err != nil
	})
	return err
}

// Poller is called by epoll.For.
func (r rawSocket) Poller(set *epoll.Set) epoll.Poller {
	return &poller{Set: set, loops: &r.s.listener.loops}
}

// poller is an epoll set that waits in virtual time.
type poller struct {
	*epoll.Set
	loops *notifier
	wake  alarm
}

func (p *poller) WakeAfter(d time.Duration) { p.wake.set(time.Now().Add(d), p.loops) }

func (p *poller) Wait() (events []epoll.Event, err error) {
	p.loops.until(func() bool {
		events, err = p.Pending()
		if p.wake.due() {
			p.wake.set(time.Time{}, nil)
			events = append(events, epoll.Event{ID: epoll.TimerID})
		}
		return len(events) > 0 || err != nil
	})
	return events, err
}

func (p *poller) Close() error {
	defer p.loops.notify()
	return p.Set.Close()
}
