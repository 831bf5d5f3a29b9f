package resp

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/link"
)

// partitionedRing is a ring whose links a test can cut.
type partitionedRing struct {
	servers []*doortest.Process
	cut     atomic.Pointer[func(low, high int) bool] // gets the indexes of two servers
}

func startPartitionedRing(t *testing.T, n int) *partitionedRing {
	r, index := new(partitionedRing), make(map[string]int)
	var listeners []net.Listener
	for i := range n {
		l := listen(1 + i)
		listeners, index[l.addr.String()] = append(listeners, l), i
	}
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return listeners[index[addr]].(memListener).DialContext(ctx)
	}
	t.Cleanup(link.ReplaceNetwork(dial))
	r.servers = doortest.StartPartitioned(t, listeners, dial, func(from, to string) bool {
		cut, a, b := r.cut.Load(), index[from], index[to]
		return cut != nil && a != b && (*cut)(min(a, b), max(a, b))
	})
	return r
}

// cachingClient keeps every value that it has read until that is invalidated.
type cachingClient struct {
	listener
	mu      sync.Mutex
	values  map[string]int
	pending []string // the keys of the unanswered reads
}

// poll returns the cached values, and requests the other keys.
func (c *cachingClient) poll(keys []string) map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	cached, idle := make(map[string]int), len(c.pending) == 0
	for _, key := range keys {
		if value, ok := c.values[key]; ok {
			cached[key] = value
		} else if idle {
			c.pending = append(c.pending, key)
			fmt.Fprintf(c, "GET %s\r\n", key)
		}
	}
	return cached
}

// receive applies replies and invalidations in their order, until the connection is closed.
func (c *cachingClient) receive() {
	_ = c.SetDeadline(time.Time{})
	in := bufio.NewScanner(c)
	skip := func(lines int) string {
		for range lines {
			in.Scan()
		}
		return in.Text()
	}
	for in.Scan() {
		kind, text := in.Text()[0], ""
		switch kind {
		case '>':
			if text = skip(3); text != "_" {
				text = skip(2)
			}
		case '$':
			text = skip(1)
		}
		c.mu.Lock()
		switch {
		case kind == '>' && text == "_":
			clear(c.values)
		case kind == '>':
			delete(c.values, text)
		case kind == '-':
			c.pending = c.pending[1:]
		default:
			c.values[c.pending[0]], _ = strconv.Atoi(text) // 0 for a missing key
			c.pending = c.pending[1:]
		}
		c.mu.Unlock()
	}
}

// docs/redis.md: a client "gets an invalidation within 3 s of a write, as long as its own server runs".
func TestTrackingUnderFaults(t *testing.T) {
	first := func(low, _ int) bool { return low == 0 }
	for i, f := range []struct {
		name    string
		servers int
		cut     func(low, high int) bool // nil stops the first server
		lasts   time.Duration
	}{
		{"isolation", 3, first, 12 * time.Second},
		{"kill", 3, nil, 12 * time.Second},
		{"leave", 4, nil, 12 * time.Second},
		{"short stall", 3, first, 1200 * time.Millisecond},
		{"long stall", 3, first, 4 * time.Second},
		{"cut link", 3, func(low, high int) bool { return low == 0 && high == 1 }, 12 * time.Second},
		{"two against three", 5, func(low, high int) bool { return low < 2 && high >= 2 }, 12 * time.Second},
	} {
		t.Run(f.name, func(t *testing.T) {
			if i > 0 {
				testtier.FullOnly(t)
			}
			inBubble(t, func(t *testing.T) {
				r := startPartitionedRing(t, f.servers)
				running := r.servers
				if f.cut == nil {
					running = running[1:]
				}
				load := startCachedLoad(t, running)
				load.wantCached(load.check(3 * time.Second))
				switch {
				case f.name == "leave":
					go func() {
						defer r.servers[0].Stop()
						if err := r.servers[0].Core.Leave(t.Context()); err != nil {
							t.Error(err)
						}
					}()
				case f.cut == nil:
					r.servers[0].Stop()
				default:
					r.cut.Store(&f.cut)
				}
				load.check(f.lasts)
				r.cut.Store(nil)
				load.check(30 * time.Second)
				load.wantCached(load.check(3 * time.Second))
				t.Logf("the stalest value was %v old", load.stalest)
			})
		})
	}
}

// cachedLoad has a cachingClient on each server, and increments keys through the last server.
type cachedLoad struct {
	t       *testing.T
	keys    []string
	clients []*cachingClient
	stalest time.Duration

	mu       sync.Mutex
	replaced map[string][]time.Time // for each value of a key, when a later one was first acknowledged
}

func startCachedLoad(t *testing.T, servers []*doortest.Process) *cachedLoad {
	l := &cachedLoad{t: t, replaced: make(map[string][]time.Time)}
	for _, p := range servers {
		c := &cachingClient{listener: open(t, p, Config{Channels: p.Channels})().tracking(""), values: make(map[string]int)}
		l.clients = append(l.clients, c)
		go c.receive()
	}
	const keys, period = 20, 5 * time.Second // so long that the next write cannot make up for a lost invalidation
	for i := range keys {
		key := strings.Repeat("k", i+1)
		l.keys = append(l.keys, key)
		go func() {
			for time.Sleep(period / keys * time.Duration(i)); t.Context().Err() == nil; time.Sleep(period) {
				ctx, cancel := context.WithTimeout(t.Context(), period)
				r, err := servers[len(servers)-1].Do(ctx, node.Op{Kind: node.OpIncrement, Key: []byte(key), Add: 1})
				cancel()
				l.mu.Lock()
				for err == nil && len(l.replaced[key]) < int(r.Number) {
					l.replaced[key] = append(l.replaced[key], time.Now())
				}
				l.mu.Unlock()
			}
		}()
	}
	return l
}

// check inspects the caches for a while, and returns the share of the keys that were in them.
func (l *cachedLoad) check(d time.Duration) (hitRate float64) {
	hits, reads := 0, 0
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for i, c := range l.clients {
			cached := c.poll(l.keys)
			hits, reads = hits+len(cached), reads+len(l.keys)
			for key, value := range cached {
				if l.stalest = max(l.stalest, l.staleFor(key, value)); l.stalest > 3*time.Second {
					l.t.Fatalf("client %d still has %s = %d, which was replaced %v ago", i, key, value, l.stalest)
				}
			}
		}
	}
	return float64(hits) / float64(reads)
}

func (l *cachedLoad) staleFor(key string, value int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if times := l.replaced[key]; value < len(times) {
		return time.Since(times[value])
	}
	return 0
}

// wantCached rules out that the values are fresh only because nothing is cached.
func (l *cachedLoad) wantCached(hitRate float64) {
	l.t.Helper()
	if hitRate < 0.9 {
		l.t.Errorf("the caches served %.0f%% of the reads, want at least 90%%", 100*hitRate)
	}
}
