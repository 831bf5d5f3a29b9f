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
	mu     sync.Mutex
	guards []net.Listener // each listens on a block's first port until the binary exits, which reserves the block
	taken  = make(map[int]bool)
)

// Take returns a loopback address with a free port. The next port, which chordd uses for gossip, is also free. Both
// ports are reserved until the test ends.
func Take(t testing.TB) string {
	t.Helper()
	mu.Lock()
	defer mu.Unlock()
	for i := 0; i < len(guards) || takeBlock(); i++ {
		base := guards[i].Addr().(*net.TCPAddr).Port
		for port := base + 2; port < base+blockSize; port += 2 {
			if !taken[port] && free(port) && free(port+1) {
				taken[port] = true
				t.Cleanup(func() {
					mu.Lock()
					defer mu.Unlock()
					delete(taken, port)
				})
				return address(port)
			}
		}
	}
	t.Fatal("no free ports")
	return ""
}

// takeBlock reserves another block that no test binary is using. The caller must hold mu.
func takeBlock() bool {
	for _, b := range rand.Perm(blocks) {
		if l, err := net.Listen("tcp", address(lowest+b*blockSize)); err == nil {
			guards = append(guards, l)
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
