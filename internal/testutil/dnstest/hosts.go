package dnstest

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
)

// Hosts answers the lookups of package network without a socket, for tests in virtual time.
type Hosts struct {
	ips   sync.Map
	delay atomic.Int64
}

// Install makes package network use h until the test ends. That package forgets all names, as after a restart.
func (h *Hosts) Install(t testing.TB) {
	stack := network.Current()
	stack.Lookup = h.lookup
	t.Cleanup(network.Replace(stack))
}

// Set gives a name its IP address.
func (h *Hosts) Set(name, ip string) { h.ips.Store(name, net.ParseIP(ip)) }

// Delay sets how long each answer takes.
func (h *Hosts) Delay(d time.Duration) { h.delay.Store(int64(d)) }

func (h *Hosts) lookup(ctx context.Context, host string) ([]net.IPAddr, error) {
	if ip := net.ParseIP(host); ip != nil {
		return []net.IPAddr{{IP: ip}}, nil
	}
	select {
	case <-time.After(time.Duration(h.delay.Load())):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if ip, ok := h.ips.Load(host); ok {
		return []net.IPAddr{{IP: ip.(net.IP)}}, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}
