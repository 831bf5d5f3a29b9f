package frontend

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/rpc/door"
)

// TLS is tls.NewListener with the connections of [door.TLS].
func TLS(l net.Listener, config *tls.Config) net.Listener { return tlsListener{l, config} }

type tlsListener struct {
	net.Listener
	config *tls.Config
}

// Accept implements net.Listener.
func (l tlsListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return door.TLS(c, l.config), nil
}

// redisNeedsTLS is the reply to a Redis client that sends plaintext to a TLS port.
func redisNeedsTLS([]byte) []byte {
	return []byte("-ERR this port requires TLS; connect with rediss:// or --tls and a token, or start chordd with --resp-password-file\r\n")
}

// memcachedNeedsTLS is the reply to a memcached client that sends plaintext to a TLS port, in the client's protocol.
func memcachedNeedsTLS(request []byte) []byte {
	const (
		why                      = "this port requires TLS"
		requestMagic, replyMagic = 0x80, 0x81
		authenticationError      = 0x20
	)
	if request[0] != requestMagic {
		return []byte("CLIENT_ERROR " + why + "\r\n")
	}
	var asked, reply [24]byte // headers
	copy(asked[:], request)
	reply[0], reply[1] = replyMagic, asked[1] // the opcode
	binary.BigEndian.PutUint16(reply[6:], authenticationError)
	binary.BigEndian.PutUint32(reply[8:], uint32(len(why)))
	copy(reply[12:16], asked[12:16]) // the opaque value, by which the client matches replies
	return append(reply[:], why...)
}

const (
	// tlsHandshake is the first byte that a TLS client sends. No Redis command begins with it.
	tlsHandshake = 0x16
	// firstByteTimeout is how long a new connection may be silent.
	firstByteTimeout = 10 * time.Second
	// maxSilent limits the connections that have sent nothing yet. Further ones are closed.
	maxSilent = 1024
)

// optionalTLS is the listener that OptionalTLS returns.
type optionalTLS struct {
	*net.TCPListener
	config *tls.Config
	life   context.Context
	end    context.CancelFunc
	tasks  sync.WaitGroup
	silent chan struct{} // semaphore
	conns  chan net.Conn
	errs   chan error
}

// OptionalTLS returns a listener that accepts both TLS and plaintext connections. A client's first byte tells them
// apart, so the client must speak first.
func OptionalTLS(l *net.TCPListener, config *tls.Config) net.Listener {
	o := &optionalTLS{TCPListener: l, config: config, silent: make(chan struct{}, maxSilent), conns: make(chan net.Conn), errs: make(chan error)}
	o.life, o.end = context.WithCancel(context.Background())
	o.tasks.Go(o.acceptAll)
	return o
}

func (o *optionalTLS) acceptAll() {
	for o.life.Err() == nil {
		c, err := o.AcceptTCP()
		if err != nil {
			select {
			case o.errs <- err: // the caller of Accept decides when to retry
			case <-o.life.Done():
			}
			continue
		}
		select {
		case o.silent <- struct{}{}:
			o.tasks.Go(func() {
				defer func() { <-o.silent }()
				o.classify(c)
			})
		default:
			_ = c.Close() // nothing was read
		}
	}
}

// classify passes a connection to Accept once its first byte has arrived.
func (o *optionalTLS) classify(c *net.TCPConn) {
	stop := context.AfterFunc(o.life, func() { _ = c.Close() })
	first, err := peek(c)
	if !stop() || err != nil {
		_ = c.Close() // nothing was read
		return
	}
	var ready net.Conn = c
	if first == tlsHandshake {
		ready = door.TLS(c, o.config)
	}
	select {
	case o.conns <- ready:
	case <-o.life.Done():
		_ = c.Close() // nothing was read
	}
}

// peek returns the first byte without consuming it. A plaintext connection therefore needs no wrapper, which would hide
// its socket from the frontend's fast path.
func peek(c *net.TCPConn) (byte, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	if err := c.SetReadDeadline(time.Now().Add(firstByteTimeout)); err != nil {
		return 0, err
	}
	first, err := platform.Peek(raw)
	return first, errors.Join(err, c.SetReadDeadline(time.Time{}))
}

// Accept implements net.Listener.
func (o *optionalTLS) Accept() (net.Conn, error) {
	select {
	case c := <-o.conns:
		return c, nil
	case err := <-o.errs:
		return nil, err
	case <-o.life.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It also closes the connections that Accept has not returned.
func (o *optionalTLS) Close() error {
	o.end()
	defer o.tasks.Wait()
	return o.TCPListener.Close()
}
