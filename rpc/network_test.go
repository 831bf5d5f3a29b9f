package rpc_test

import (
	"context"
	"net"
	"testing"
	"testing/cryptotest"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/rpc/internal/client"
)

// seed determines the clients' jitter and choice of servers, request IDs and TLS keys.
const seed = 1

// memory is the network of the running bubble, or nil in a test that uses real TCP. Bubbles never run in parallel.
var memory *network.Stack

// bubble runs a test in virtual time on an in-memory network. The test fails if it leaves a goroutine behind.
func bubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	cryptotest.SetGlobalRandom(t, seed)
	defer client.Seed(seed)()
	defer func() { memory = nil }()
	memnet.Bubble(t, func(t *testing.T) {
		stack := network.Current()
		memory = &stack
		test(t)
	})
}

// runBubble runs a subtest in a bubble of its own.
func runBubble(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { bubble(t, test) })
}

// listen listens on the test's network. Port 0 selects a free port.
func listen(t testing.TB, addr string) net.Listener {
	t.Helper()
	lis, err := network.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	return lis
}

// dialRaw connects on the test's network.
func dialRaw(ctx context.Context, addr string) (net.Conn, error) {
	if memory != nil {
		return memory.Dial(ctx, "tcp", addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}
