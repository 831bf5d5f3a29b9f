// Package network opens the sockets of servers and clients, so that tests can substitute an in-memory network (see
// package memnet). It returns the operating system's connections unwrapped, so reads and writes cost nothing extra.
// It also remembers the last known addresses of host names; see [Resolve].
//
// The choice applies to the whole program. Passing it as an argument would add it to the public API, and would not let
// tests run in parallel either, because synctest bubbles cannot share the program's pools.
package network

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"runtime"
	"sync/atomic"

	"github.com/chordkv/chord/internal/base/platform"
)

// Stack is an implementation of the functions of this package.
type Stack struct {
	Listen    func(network, addr string) (net.Listener, error)
	ListenUDP func(addr *net.UDPAddr) (UDPConn, error)
	Dial      func(ctx context.Context, network, addr string) (net.Conn, error)
	Lookup    func(ctx context.Context, host string) ([]net.IPAddr, error)

	// SharesPorts says that one socket can listen on a port of all addresses, and another on the same port of one address.
	SharesPorts bool
}

// UDPConn is the part of net.UDPConn that gossip uses.
type UDPConn interface {
	ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error)
	WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error)
	Close() error
}

var system = Stack{
	Listen:    net.Listen,
	ListenUDP: func(addr *net.UDPAddr) (UDPConn, error) { return net.ListenUDP("udp", addr) },
	Dial:      platform.Dial,
	Lookup: func(ctx context.Context, host string) ([]net.IPAddr, error) {
		return lookupConfirmed(ctx, net.DefaultResolver, resolvConf, host) // a program may assign DefaultResolver after this package starts
	},
	SharesPorts: runtime.GOOS != "linux",
}

var replaced atomic.Pointer[Stack]

// Current returns the stack in use.
func Current() Stack { return *cmp.Or(replaced.Load(), &system) }

// Replace opens all new sockets with s until restore is called. It is for tests that do not run in parallel.
func Replace(s Stack) (restore func()) {
	previous, previousNames := replaced.Swap(&s), replacedNames.Swap(new(nameTable))
	return func() {
		replaced.Store(previous)
		replacedNames.Store(previousNames)
	}
}

// ListenUDP is like net.ListenUDP.
func ListenUDP(addr *net.UDPAddr) (UDPConn, error) { return Current().ListenUDP(addr) }

// Dial is like net.Dialer.DialContext. For a guest, it returns ErrGuest, which says nothing about whether the guest runs.
func Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if IsGuest(addr) {
		return nil, ErrGuest
	}
	return Current().Dial(ctx, network, addr)
}

// Lookup is like net.Resolver.LookupIPAddr.
func Lookup(ctx context.Context, host string) ([]net.IPAddr, error) {
	return Current().Lookup(ctx, host)
}

type callerKey struct{}

// WithCaller tells Dial the address of the server on whose behalf it connects. The operating system's stack ignores
// it. An in-memory network needs it to choose the links, because all its servers share one process.
func WithCaller(ctx context.Context, addr string) context.Context {
	return context.WithValue(ctx, callerKey{}, addr)
}

// Caller returns the address that was passed to WithCaller, or "".
func Caller(ctx context.Context) string {
	addr, _ := ctx.Value(callerKey{}).(string)
	return addr
}
