package door

import (
	"bytes"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/rpc/internal/rawio"
)

// TLS is tls.Server for a connection that a [Server] will serve. A write to an ordinary TLS connection may block, so
// the Server would have to hand every reply to a second goroutine. With this connection it can send small replies
// directly.
func TLS(c net.Conn, config *tls.Config) *tls.Conn {
	if _, ok := c.(syscall.Conn); !ok {
		return tls.Server(c, config)
	}
	under := new(tlsTransport)
	under.socket.init(c)
	under.Conn = rawio.Wrap(c)
	return tls.Server(under, config)
}

// maxDirectTLS is the largest reply that is encrypted without waiting, and so bounds tlsTransport.unsent.
const maxDirectTLS = 16 << 10

// tlsTransport is the connection below TLS. TLS cannot resume a partial write, so while noWait is set, Write keeps what
// the operating system does not take at once. The next blocking Write sends that first.
type tlsTransport struct {
	net.Conn
	begun  bool // the client has sent its first bytes
	noWait atomic.Bool
	behind atomic.Bool // unsent is not empty

	// These fields belong to the reader.
	polling bool // Read must not wait
	drained bool // while polling: the socket has no more input
	offsets tlsOffsets

	mu     sync.Mutex
	socket socket
	unsent []byte
}

// tlsHandshake is the first byte that a TLS client sends. No Redis or memcached request begins with it.
const tlsHandshake = 0x16

// plaintextError holds the first bytes of a client that does not use TLS.
type plaintextError struct{ request []byte }

func (*plaintextError) Error() string { return "the client does not use TLS" }

// Read implements net.Conn. It detects plaintext before TLS does, which would answer some requests with a binary alert.
func (t *tlsTransport) Read(b []byte) (int, error) {
	if t.polling {
		n, err := t.poll(b)
		t.offsets.noteRead(n)
		return n, err
	}
	n, err := t.Conn.Read(b)
	t.offsets.noteRead(n)
	if n == 0 || t.begun {
		return n, err
	}
	t.begun = true
	if b[0] != tlsHandshake {
		return 0, &plaintextError{bytes.Clone(b[:n])}
	}
	return n, err
}

// errNoInput ends a read that must not wait. It is a temporary error, after which TLS can continue with a record.
var errNoInput = &net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}

// poll is Read without waiting.
func (t *tlsTransport) poll(b []byte) (n int, err error) {
	if !t.drained {
		n, err = t.socket.readNow(b)
		t.drained = n < len(b)
	}
	if n == 0 && err == nil {
		return 0, errNoInput
	}
	return n, err
}

// Read implements net.Conn.
func (s *socket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if s.transport != nil {
		s.transport.offsets.decrypted += int64(n)
	}
	return n, err
}

// readTLS is readNow for a connection that TLS has returned. The handshake must be over, and no write may be in
// progress, because TLS itself writes in response to some records.
func (s *socket) readTLS(b []byte) (n int, err error) {
	t := s.transport
	t.polling, t.drained = true, false
	t.noWait.Store(true)
	for n < len(b) && err == nil {
		var more int
		more, err = s.Read(b[n:])
		n += more
	}
	t.noWait.Store(false)
	t.polling = false
	if err == error(errNoInput) {
		return n, nil
	}
	return n, err
}

// refusePlaintext sends Config.Plaintext if a read has failed because the client does not use TLS.
func (c *conn) refusePlaintext(readErr error) {
	var plain *plaintextError
	if !errors.As(readErr, &plain) || c.server.cfg.Plaintext == nil {
		return
	}
	under := c.transport.Conn
	_ = under.SetDeadline(time.Now().Add(lingerTimeout)) // if it fails, so does the write
	if _, err := under.Write(c.server.cfg.Plaintext(plain.request)); err == nil {
		linger(under)
	}
}

// Write implements net.Conn.
func (t *tlsTransport) Write(b []byte) (n int, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.noWait.Load() {
		if len(t.unsent) == 0 {
			if n, err = t.socket.writeNow(b); err != nil || n == len(b) {
				return n, err
			}
		}
		t.unsent = append(t.unsent, b[n:]...)
		t.behind.Store(true)
		return len(b), nil
	}
	if len(t.unsent) > 0 {
		n, err = t.Conn.Write(t.unsent)
		if t.unsent = t.unsent[n:]; err != nil {
			return 0, err
		}
		t.unsent = nil
		t.behind.Store(false)
	}
	return t.Conn.Write(b)
}

// writeTLS is writeNow for a connection that TLS has returned.
func (s *socket) writeTLS(b []byte) (int, error) {
	if !platform.NonblockingSockets {
		return 0, nil
	}
	if !s.received || len(b) > maxDirectTLS { // the handshake would block
		return 0, nil
	}
	s.transport.noWait.Store(true)
	defer s.transport.noWait.Store(false)
	return s.Conn.Write(b)
}

// behind reports whether writeNow has accepted bytes that only catchUp can send.
func (s *socket) behind() bool { return s.transport != nil && s.transport.behind.Load() }

// catchUp sends those bytes. It may block.
func (s *socket) catchUp() error {
	_, err := s.transport.Write(nil)
	return err
}
