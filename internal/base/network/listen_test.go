package network

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/chordkv/chord/internal/base/platform"
)

// Linux refuses these addresses itself, so this test matters on macOS and Windows.
func TestListenBesideAnotherSocket(t *testing.T) {
	for _, hosts := range [][2]string{{"", "127.0.0.1"}, {"127.0.0.1", ""}} {
		other, err := net.Listen("tcp4", net.JoinHostPort(hosts[0], "0"))
		if err != nil {
			t.Fatal(err)
		}
		_, port, _ := net.SplitHostPort(other.Addr().String())
		l, err := Listen("tcp", net.JoinHostPort(hosts[1], port))
		if !errors.Is(err, platform.EADDRINUSE) {
			t.Errorf("listen on %q beside %s: got %v, want EADDRINUSE", hosts[1], other.Addr(), err)
		}
		if err == nil {
			l.Close()
		}
		other.Close()
	}
}

func TestListenWherePortsAreShared(t *testing.T) {
	const foreign = "192.0.2.1"
	for _, test := range []struct {
		addr, served string
		want         error
	}{
		{"127.0.0.1:6379", "127.0.0.1:6379", platform.EADDRINUSE},
		{"localhost:6379", "127.0.0.1:6379", platform.EADDRINUSE},
		{":6379", "127.0.0.1:6379", platform.EADDRINUSE},
		{"0.0.0.0:6379", "127.0.0.1:6379", platform.EADDRINUSE},
		{"[::]:6379", "[::1]:6379", platform.EADDRINUSE},
		{"127.0.0.1:6380", "127.0.0.1:6379", nil},
		{"127.0.0.1:6379", "127.0.0.2:6379", nil},
		{foreign + ":6379", foreign + ":6379", platform.EADDRNOTAVAIL},
	} {
		restore := Replace(Stack{
			SharesPorts: true,
			Listen: func(network, addr string) (net.Listener, error) {
				if host, _, _ := net.SplitHostPort(addr); host == foreign {
					return nil, platform.EADDRNOTAVAIL
				}
				return net.Listen(network, "127.0.0.1:0")
			},
			Dial: func(_ context.Context, _, addr string) (net.Conn, error) {
				if addr != test.served {
					return nil, platform.ECONNREFUSED
				}
				conn, _ := net.Pipe()
				return conn, nil
			},
		})
		l, err := Listen("tcp", test.addr)
		restore()
		if !errors.Is(err, test.want) {
			t.Errorf("listen on %s while %s is served: got %v, want %v", test.addr, test.served, err, test.want)
		}
		if err == nil {
			l.Close()
		}
	}
}
