package large

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/ring"
)

var (
	sizes = flag.String("sizes", "", "the numbers of servers that TestGrowth measures, in ascending order, such as 25,100")
	only  = flag.String("only", "", "the commands and events that are measured, such as PUBLISH,crash; by default all")
	rest  = flag.Duration("rest", 5*time.Minute, "how long a new ring is left alone before it counts as idle")
)

const (
	// idleTime is a multiple of the intervals of most background tasks.
	idleTime = 2 * time.Minute
	// commandTime and eventTime include the background work that follows a command, or a change of the members.
	commandTime = 10 * time.Second
	eventTime   = 30 * time.Second
	// closeTime is enough for the first poll that a tombstone causes, and then for unused connections to close.
	closeTime = 150 * time.Second
)

var modes = []struct {
	name     string
	settings func() host.Config
}{
	{"defaults", host.DefaultConfig},
	{"peer-to-peer", host.PeerToPeerConfig},
	{"no-gossip", func() host.Config {
		cfg := host.DefaultConfig()
		cfg.Gossip = host.Off
		return cfg
	}},
}

// TestGrowth measures the rings that -sizes names.
func TestGrowth(t *testing.T) {
	if *sizes == "" {
		t.Skip("needs -sizes")
	}
	var servers []int
	for text := range strings.SplitSeq(*sizes, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n <= victim {
			t.Fatalf("-sizes must list numbers above %d, but contains %q", victim, text)
		}
		servers = append(servers, n)
	}
	for _, mode := range modes {
		t.Run(mode.name, func(t *testing.T) { compare(t, mode.settings, *rest, servers...) })
	}
}

// With two virtual nodes and short successor lists, a server has all its partners in a small ring already. This test
// can therefore check the growth with few servers.
func TestGrowthOfSmallRings(t *testing.T) {
	testtier.FullOnly(t)
	compare(t, func() host.Config {
		cfg := host.DefaultConfig()
		cfg.VNodes, cfg.Successors = 2, 4
		return cfg
	}, 2*time.Minute, 16, 64)
}

// compare measures rings of several sizes, and compares each with the one that has a quarter of its servers.
func compare(t *testing.T, settings func() host.Config, rest time.Duration, sizes ...int) {
	reports := map[int]*report{}
	for _, size := range sizes {
		memnet.Run(t, fmt.Sprint(size), func(t *testing.T) {
			r := measureRing(t, size, settings, rest)
			reports[size] = r
			if r.afterCommands != nil {
				atMost(t, "connections after the commands", r.afterCommands.connections.mean, 1.25*r.idle.connections.mean)
			}
			if small := reports[size/4]; small != nil {
				r.checkGrowth(t, small, limitsFor(settings(), size/4))
			}
		})
	}
}

// growthLimits are the factors by which costs may grow with four times the servers.
type growthLimits struct{ mean, busiest, crash float64 }

// limitsFor returns the limits for servers with the given settings. Peers, and servers without gossip, poll the ring
// instead of relying on a routing table. With 25 servers, they have far fewer fingers than with 100, so their limits
// only rule out linear growth. So does the limit for a crash if it concerns every server of the smaller ring, which caps
// its cost there.
func limitsFor(cfg host.Config, smaller int) growthLimits {
	if cfg.PeerToPeer || cfg.Gossip == host.Off {
		return growthLimits{mean: 3, busiest: 3, crash: 3}
	}
	if partners := 2 * (cfg.Replicas - 1) * cfg.VNodes; smaller < partners {
		return growthLimits{mean: 1.5, busiest: 2, crash: 3}
	}
	return growthLimits{mean: 1.5, busiest: 2, crash: 2}
}

// checkGrowth checks the figures against those of a ring with a quarter of the servers.
func (r *report) checkGrowth(t *testing.T, small *report, limits growthLimits) {
	for name, f := range map[string][2]figure{
		"connections": {small.idle.connections, r.idle.connections},
		"goroutines":  {small.idle.goroutines, r.idle.goroutines},
		"RPCs":        {small.idle.rpcs, r.idle.rpcs},
	} {
		atMost(t, "growth of the mean idle server's "+name, f[1].mean/f[0].mean, limits.mean)
		atMost(t, "growth of the busiest idle server's "+name, f[1].busiest/f[0].busiest, limits.busiest)
	}
	for _, command := range commands {
		if cost, ok := r.costs[command.name]; ok {
			// The background tasks do not run at an even rate, so subtracting them leaves a few RPCs of either sign.
			noise := 3 + r.idle.rpcs.mean*commandTime.Seconds()/r.idle.seconds/4
			atMost(t, "RPCs per server of "+command.name, cost.rpcs.mean, 1.5*max(small.costs[command.name].rpcs.mean, 0)+noise)
		}
	}
	if crash, ok := r.costs["crash"]; ok {
		atMost(t, "growth of the RPCs of a crash", crash.rpcs.total/small.costs["crash"].rpcs.total, limits.crash)
	}
}

// atMost logs a figure, and fails the test if it exceeds its limit.
func atMost(t *testing.T, name string, got, limit float64) {
	t.Helper()
	if got <= limit {
		t.Logf("%s: %.2f", name, got)
	} else {
		t.Errorf("%s: got %.2f, want at most %.2f", name, got, limit)
	}
}

// report holds the costs of one ring.
type report struct {
	idle          cost
	afterCommands *cost           // nil if no command was measured
	heapMiB       float64         // of an idle server
	costs         map[string]cost // of commands and events, beyond the idle cost
}

func measureRing(t *testing.T, size int, settings func() host.Config, rest time.Duration) *report {
	empty, began := liveHeap(), time.Now()
	c := found(t, size, settings)
	t.Logf("ready and loaded after %v", time.Since(began).Round(time.Second))
	time.Sleep(rest)
	r := &report{heapMiB: (liveHeap() - empty) / float64(size) / (1 << 20), costs: map[string]cost{}}
	r.idle = c.measure(idleTime, nil, func() {})
	t.Logf("idle, with %.1f MiB of live heap each: %v", r.heapMiB, r.idle)

	measure := func(name string, length time.Duration, act func()) {
		if *only == "" || strings.Contains(","+*only+",", ","+name+",") {
			r.costs[name] = c.measure(length, &r.idle, act)
			t.Logf("%s: %v", name, r.costs[name])
		}
	}
	measure("crash", eventTime, func() {
		c.servers[victim].crash()
		<-c.servers[victim].done
	})
	if c.servers[victim].crashed {
		measure("restart", eventTime, func() {
			c.servers[victim] = c.start(victim, 0, ring.ServerID{})
			c.await(c.servers[victim])
		})
	}
	measure("join", eventTime, func() {
		c.servers = append(c.servers, c.start(size, 0, ring.ServerID{}))
		c.await(c.servers[size])
	})
	if *only != "" && len(r.costs) == len(strings.Split(*only, ",")) {
		return r
	}
	if len(r.costs) > 0 {
		time.Sleep(eventTime) // until the background tasks have their idle rates again
	}
	for _, command := range commands {
		measure(command.name, commandTime, func() { command.run(c) })
	}
	if cfg := settings(); cfg.Gossip == host.Off { // such a server polls all its ring neighbors until it has purged its tombstones
		time.Sleep(cfg.TombstoneGrace * 5 / 4)
	}
	r.afterCommands = new(c.measure(closeTime, nil, func() {}))
	t.Logf("after the commands: %v", r.afterCommands)
	return r
}
