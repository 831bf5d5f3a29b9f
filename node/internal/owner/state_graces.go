package owner

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// reportedGraces remembers the tombstone grace periods of other servers. A period changes only when its server restarts.
type reportedGraces struct {
	mu     sync.Mutex
	byAddr map[string]time.Duration
}

func (g *reportedGraces) set(addr string, grace time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.byAddr == nil {
		g.byAddr = make(map[string]time.Duration)
	}
	g.byAddr[addr] = grace
}

func (g *reportedGraces) forget(addr string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.byAddr, addr)
}

// retain forgets all servers except the given ones, and returns the periods that it still knows.
func (g *reportedGraces) retain(addrs []string) map[string]time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.byAddr, func(addr string, _ time.Duration) bool { return !slices.Contains(addrs, addr) })
	return maps.Clone(g.byAddr)
}
