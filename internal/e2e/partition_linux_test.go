package e2e

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// TestPartition cuts seven of twenty processes off from the rest, without a word, while clients count on both sides,
// with the same counters. Each counter goes on on one side, that which has most of its copies, and on no other. Within
// half a minute of healing there is one ring, and each counter has all that was acknowledged.
func TestPartition(t *testing.T) {
	fullTier(t)
	const few, n = 7, 20
	h := newHosts(t, n)
	processes := make([]*chordd, n)
	for i := range processes {
		processes[i] = h.newChordd(i, "--vnodes", "4")
		if i == 0 {
			processes[0].start()
			waitReady(t, processes[0])
		} else {
			processes[i].start("--join", processes[0].listen)
		}
	}
	waitReady(t, processes...)
	all := observe(t, processes)
	waitFor(t, gossipTime, "known to all by gossip", all, func(o observer) error { return o.gossips(t, n) })
	eventually(t, 20*time.Second, "one ring", func() error { return oneRing(t, all) })
	waitSettled(t, processes...)

	sides := []*counting{count(t, processes[:few]), count(t, processes[few:])}
	time.Sleep(2 * time.Second)
	h.move(few, apart)
	waitFor(t, gossipTime, "without the others", all[:few], func(o observer) error { return o.gossips(t, few) })
	waitFor(t, gossipTime, "without the others", all[few:], func(o observer) error { return o.gossips(t, n-few) })
	time.Sleep(5 * time.Second) // for the rings, and the claims
	for _, s := range sides {
		s.begin()
	}
	eventually(t, 20*time.Second, "each counter goes on on one side", func() error {
		served := [2]int{}
		for k := range counted {
			one, other := sides[0].since(k), sides[1].since(k)
			if one == 0 && other == 0 {
				return fmt.Errorf("counter %d goes on on neither side", k)
			}
			if one > 0 && other > 0 {
				t.Fatalf("counter %d goes on on both sides", k)
			}
			served[b2i(one == 0)]++
		}
		t.Logf("%d of %d counters go on where there are %d processes", served[0], counted, few)
		return nil
	})

	h.move(few, whole)
	eventually(t, 30*time.Second, "one ring", func() error { return oneRing(t, all) })
	for _, s := range sides {
		s.begin()
		eventually(t, 30*time.Second, "all counters go on from everywhere", func() error {
			for k := range counted {
				if s.since(k) == 0 {
					return fmt.Errorf("counter %d does not go on from %s", k, s.server)
				}
			}
			return nil
		})
	}
	for _, s := range sides {
		s.stop()
	}
	for k := range counted {
		acked, unknown := sides[0].acked[k]+sides[1].acked[k], sides[0].unknown[k]+sides[1].unknown[k]
		for _, s := range sides {
			r, err := s.client.Get(t.Context(), counterKey(k), node.LevelQuorum)
			if got, _ := strconv.Atoi(string(r.Value)); err != nil || got < acked || got > acked+unknown {
				t.Errorf("counter %d is %q at %s, %v, after %d acknowledged increments and %d of unknown outcome", k, r.Value, s.server, err, acked, unknown)
			}
		}
	}
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// counted is how many counters there are.
const counted = 60

func counterKey(k int) []byte { return fmt.Append(nil, "counter-", k) }

// counting increments all counters, over and over, through a client on the host of the first of some processes, and
// remembers what came of it.
type counting struct {
	server string
	client *rpc.Client
	stop   func()

	mu             sync.Mutex
	acked, unknown [counted]int
	fresh          [counted]int // acknowledged of those that began after begin
	began          time.Time
}

func count(t *testing.T, servers []*chordd) *counting {
	t.Helper()
	var addrs []string
	for _, d := range servers {
		addrs = append(addrs, d.listen)
	}
	cfg := rpc.DefaultClientConfig(addrs...)
	cfg.Timeout = 2 * time.Second
	cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(servers[0].dial)}
	client, err := rpc.NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	ctx, cancel := context.WithCancel(t.Context())
	c := &counting{server: servers[0].listen, client: client}
	var tasks sync.WaitGroup
	const clients = 12
	for first := range clients {
		tasks.Go(func() {
			for ctx.Err() == nil {
				for k := first; k < counted; k += clients {
					c.increment(k)
				}
			}
		})
	}
	c.stop = sync.OnceFunc(func() {
		cancel()
		tasks.Wait()
	})
	t.Cleanup(c.stop)
	return c
}

func (c *counting) increment(k int) {
	began := time.Now()
	_, err := c.client.Do(context.Background(), node.Op{Kind: node.OpIncrement, Key: counterKey(k), Add: 1})
	var failed *rpc.OpError
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		c.acked[k]++
		if !c.began.IsZero() && began.After(c.began) {
			c.fresh[k]++
		}
	case !errors.As(err, &failed) || failed.Outcome != rpc.NotApplied:
		c.unknown[k]++
	}
}

// begin forgets which counters go on.
func (c *counting) begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.began, c.fresh = time.Now(), [counted]int{}
}

// since returns how often a counter was incremented since begin.
func (c *counting) since(k int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fresh[k]
}
