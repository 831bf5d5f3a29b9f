package freeport

import (
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

const (
	lowest    = 20000
	blocks    = 120
	blockSize = 100
)

var (
	mu    sync.Mutex
	guard net.Listener // listens on the block's first port until the binary exits, which reserves the block
	base  int          // the block's first port
	taken [blockSize]bool
)

// Take returns a loopback address with a free port. The next port, which chordd uses for gossip, is also free. Both
// ports are reserved until the test ends.
func Take(t testing.TB) string {
	t.Helper()
	mu.Lock()
	defer mu.Unlock()
	if guard == nil && !takeBlock() {
		t.Fatal("no free ports")
	}
	for i := 2; i < blockSize; i += 2 {
		if !taken[i] && free(base+i) && free(base+i+1) {
			taken[i] = true
			t.Cleanup(func() {
				mu.Lock()
				defer mu.Unlock()
				taken[i] = false
			})
			return address(base + i)
		}
	}
	t.Fatalf("no free port from %d to %d", base, base+blockSize-1)
	return ""
}

// takeBlock reserves a block that no other test binary is using. The caller must hold mu.
func takeBlock() bool {
	for _, b := range rand.Perm(blocks) {
		port := lowest + b*blockSize
		if l, err := net.Listen("tcp", address(port)); err == nil {
			guard, base = l, port
			return true
		}
	}
	return false
}

func address(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// free reports whether a loopback port is free for both TCP and UDP.
func free(port int) bool {
	l, err := net.Listen("tcp", address(port))
	if err != nil {
		return false
	}
	defer l.Close()
	u, err := net.ListenPacket("udp", address(port))
	if err != nil {
		return false
	}
	defer u.Close()
	return true
}
