package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// All addresses of a host are tried within the connection timeout. The next attempt starts immediately after a refusal,
// and after a short delay if an address is silent. Surplus connections are closed.
func TestAllAddressesOfANameAreTried(t *testing.T) {
	for _, test := range []struct {
		name  string
		hosts string // what each address does: (a)nswer, (r)efuse, be (s)ilent, answer (l)ate
		want  int    // index of the address that is used, or -1
	}{
		{"the first answers", "as", 0},
		{"one refuses", "ra", 1},
		{"one is silent", "sa", 1},
		{"many are silent", strings.Repeat("s", 50) + "rra", 52},
		{"one is late", "la", 1},
		{"all refuse", "rrr", -1},
		{"all are silent", "ss", -1},
	} {
		t.Run(test.name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				n := fakeNetwork{hosts: test.hosts}
				ctx, cancel := context.WithTimeout(t.Context(), connectTimeout)
				defer cancel()
				conn, err := dialer{lookup: n.lookup, dial: n.dial}.connect(ctx, "ring.example:7400")
				time.Sleep(time.Second) // until the late connections have arrived
				synctest.Wait()
				switch {
				case test.want < 0 && err == nil:
					t.Error("connected, want an error")
				case test.want < 0:
				case err != nil:
					t.Errorf("got %v, want the address %d", err, test.want)
				case conn.(*netConn).host != test.want:
					t.Errorf("connected to the address %d, want %d", conn.(*netConn).host, test.want)
				default:
					_ = conn.Close()
				}
				if open := n.open.Load(); open != 0 {
					t.Errorf("%d connections too many are open", open)
				}
			})
		})
	}
}

// fakeNetwork simulates a host name and its addresses.
type fakeNetwork struct {
	hosts string
	open  atomic.Int32
}

type netConn struct {
	net.Conn
	n    *fakeNetwork
	host int
}

func (c *netConn) Close() error {
	c.n.open.Add(-1)
	return nil
}

func (n *fakeNetwork) lookup(_ context.Context, host string) (ips []net.IPAddr, err error) {
	if host != "ring.example" {
		return nil, fmt.Errorf("lookup %s: no such host", host)
	}
	for i := range n.hosts {
		ips = append(ips, net.IPAddr{IP: net.IPv4(10, 0, 0, byte(i))})
	}
	return ips, nil
}

func (n *fakeNetwork) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	var host int
	if _, err := fmt.Sscanf(addr, "10.0.0.%d:7400", &host); err != nil {
		return nil, err
	}
	switch n.hosts[host] {
	case 'r':
		return nil, errors.New("refused")
	case 's':
		<-ctx.Done()
		return nil, ctx.Err()
	case 'l':
		time.Sleep(fallbackDelay + time.Millisecond) // too late to be stopped
	}
	n.open.Add(1)
	return &netConn{n: n, host: host}, nil
}
