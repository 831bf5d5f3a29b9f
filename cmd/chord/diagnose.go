package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/base/network"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// What diagnose finds.
var (
	// errNotChord: something listens at an address, but it is not a chordd.
	errNotChord = errors.New("responds, but is not a chordd")
	// errNoListener: no connection can be made. The error that wraps it is the reason.
	errNoListener = errors.New("nothing is listening")
	// errUnresponsive: connections are accepted, and that is all.
	errUnresponsive = errors.New("accepts connections but does not respond: it is paused, hung, or not a chordd")
)

// dialError is an errNoListener with the reason, in the words of the operating system.
type dialError struct{ reason string }

func (e dialError) Error() string        { return e.reason }
func (e dialError) Is(target error) bool { return target == errNoListener }

const (
	diagnoseTimeout = time.Second
	// http2Hello is what a gRPC client sends first: the connection preface and empty SETTINGS (RFC 9113, section 3.4).
	http2Hello = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	// http2Settings is the type byte of the frame that an HTTP/2 server must answer with, the fourth of nine header bytes.
	http2Settings = 4
)

// errPlaintext: what is at an address speaks no TLS.
var errPlaintext = errors.New("does not use TLS")

// prober examines an address at which an RPC failed. gRPC's own errors for that case are long and often misleading.
type prober struct {
	dial    func(ctx context.Context, network, addr string) (net.Conn, error)
	timeout time.Duration // for the whole probe
}

// diagnose reports what is listening at addr. It uses TLS if pass is not nil. It returns nil if it cannot tell more
// than the failed RPC did.
func (p prober) diagnose(ctx context.Context, addr string, pass *access.Pass) error {
	if network.IsGuest(addr) { // it has no port to examine
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	conn, err := p.dial(ctx, "tcp", addr)
	if err != nil {
		return dialError{dialReason(err)}
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	if err := conn.SetDeadline(deadline); err != nil {
		return nil
	}
	if pass != nil {
		secure := tls.Client(conn, pass.TLS("h2"))
		if err := secure.HandshakeContext(ctx); err != nil {
			return refusedTLS(err)
		}
		conn = secure
	}
	var header [9]byte
	if _, err = io.WriteString(conn, http2Hello); err == nil {
		_, err = io.ReadFull(conn, header[:])
	}
	var timeout net.Error
	switch {
	case errors.As(err, &timeout) && timeout.Timeout():
		return errUnresponsive
	case err != nil || header[3] != http2Settings:
		return errNotChord
	}
	return sayHello(ctx, addr, pass)
}

// refusedTLS says what a failed handshake means. Nothing but a greeting was sent.
func refusedTLS(err error) error {
	var (
		plain   tls.RecordHeaderError
		other   *access.OtherRingError
		invalid x509.CertificateInvalidError
		late    net.Error
	)
	switch {
	case errors.As(err, &plain):
		return errPlaintext
	case errors.As(err, &other), errors.As(err, &invalid):
		return err
	case errors.As(err, &late) && late.Timeout():
		return errUnresponsive
	}
	return errNotChord
}

// sayHello finds HTTP/2 servers that are not a chordd, such as the admin listener of one.
func sayHello(ctx context.Context, addr string, pass *access.Pass) error {
	conn, err := rpc.NewConn(addr, rpc.WithPass(pass)...)
	if err != nil {
		return nil
	}
	defer conn.Close()
	_, err = chordv1.NewRingServiceClient(conn).Hello(ctx, &chordv1.HelloRequest{})
	if status.Code(err) == codes.Unimplemented {
		return errNotChord
	}
	return nil
}

// dialReason is why no connection could be made, without the address and the layers round it.
func dialReason(err error) string {
	var (
		dns   *net.DNSError
		errno syscall.Errno
		late  net.Error
	)
	switch {
	case errors.As(err, &dns) && dns.IsNotFound:
		return "no such host"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.As(err, &late) && late.Timeout():
		return fmt.Sprintf("no connection within %v", diagnoseTimeout)
	}
	return err.Error()
}
