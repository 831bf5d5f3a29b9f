package network

import (
	"context"
	"net"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
)

// probeTimeout limits the wait for a connection to this machine. The kernel accepts or refuses it at once, even for a
// busy program, but a firewall may drop it.
const probeTimeout = time.Second

// Listen is like net.Listen for TCP, but fails with platform.EADDRINUSE on every system if another socket already
// serves the address. macOS and Windows would permit 127.0.0.1:6379 while a Redis listens on all addresses, and would
// send that Redis's clients to the new socket.
func Listen(network, addr string) (net.Listener, error) {
	s := Current()
	if s.SharesPorts {
		for _, target := range s.probeTargets(network, addr) {
			if err := s.probe(network, target); err != nil {
				return nil, err
			}
		}
	}
	return s.Listen(network, addr)
}

// probeTargets returns the addresses at which local clients would reach a listener on addr. It returns none for a bad
// address, because listening then reports the error.
func (s Stack) probeTargets(network, addr string) []string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || port == "0" {
		return nil
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		return []string{net.JoinHostPort("127.0.0.1", port), net.JoinHostPort("::1", port)}
	}
	// Listening on a free port shows which address a name selects, and ensures that no other machine is probed.
	l, err := s.Listen(network, net.JoinHostPort(host, "0"))
	if err != nil {
		return nil
	}
	defer l.Close()
	ip, _, _ := net.SplitHostPort(l.Addr().String())
	return []string{net.JoinHostPort(ip, port)}
}

// probe returns platform.EADDRINUSE if the address accepts a connection.
func (s Stack) probe(network, addr string) error {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	conn, err := s.Dial(ctx, network, addr)
	if err != nil {
		return nil // no client can connect either
	}
	defer conn.Close()
	return &net.OpError{Op: "listen", Net: network, Addr: conn.RemoteAddr(), Err: platform.EADDRINUSE}
}
