package large

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// dialCounts counts the attempts to connect, by destination.
type dialCounts struct {
	mu sync.Mutex
	to map[string]float64
}

func (d *dialCounts) watch(t *testing.T) {
	d.to = map[string]float64{}
	stack := network.Current()
	dial := stack.Dial
	stack.Dial = func(ctx context.Context, kind, addr string) (net.Conn, error) {
		d.mu.Lock()
		d.to[addr]++
		d.mu.Unlock()
		return dial(ctx, kind, addr)
	}
	t.Cleanup(network.Replace(stack))
}

func (d *dialCounts) of(addr string) float64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.to[addr]
}

// reading holds the counters and gauges of one server at one time.
type reading struct {
	rpcs                    map[string]float64 // received, by method; each call in a batch counts
	bytes                   float64            // sent and received, with TLS and gossip
	dials                   float64            // attempts to connect to its ring port
	connections, goroutines float64
}

// read returns a reading of each server. One that has crashed has only dials and bytes.
func (c *cluster) read() map[memnet.Host]reading {
	goroutines := goroutinesByServer(c.t)
	all := map[memnet.Host]reading{}
	for _, s := range c.servers {
		r := readMetrics(c.t, s.metrics)
		r.bytes, r.dials, r.goroutines = float64(s.host.Sent()+s.host.Received()), c.dials.of(s.cfg.Listen), goroutines[s.cfg.Listen]
		all[s.host] = r
	}
	return all
}

// readMetrics returns the RPCs and connections of the servers that publish their metrics in a registry.
func readMetrics(t *testing.T, metrics *prometheus.Registry) reading {
	families, err := metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	r := reading{rpcs: map[string]float64{}}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			r.add(f.GetName(), m)
		}
	}
	return r
}

func (r *reading) add(name string, m *dto.Metric) {
	labels := map[string]string{}
	for _, l := range m.GetLabel() {
		labels[l.GetName()] = l.GetValue()
	}
	switch {
	case name == "chord_rpc_requests_total":
		r.rpcs[labels["method"]] += m.GetCounter().GetValue()
	case name == "chord_rpc_batch_calls" && labels["direction"] == "received":
		r.rpcs[labels["service"]+"/batched"] += m.GetHistogram().GetSampleSum()
	case name == "chord_rpc_connections":
		r.connections += m.GetGauge().GetValue()
	}
}

// labeledStack matches the goroutines with one stack and one label in a profile.
var labeledStack = regexp.MustCompile(`(?m)^(\d+) @.*\n# labels: .*"server":"([^"]*)"`)

// goroutinesByServer counts goroutines by the label that they have inherited. Those that a timer has started have none.
func goroutinesByServer(t *testing.T) map[string]float64 {
	var profile strings.Builder
	if err := pprof.Lookup("goroutine").WriteTo(&profile, 1); err != nil {
		t.Fatal(err)
	}
	counts := map[string]float64{}
	for _, m := range labeledStack.FindAllStringSubmatch(profile.String(), -1) {
		n, _ := strconv.ParseFloat(m[1], 64) // the pattern has matched digits
		counts[m[2]] += n
	}
	return counts
}

// liveHeap returns the bytes that the whole program uses.
func liveHeap() float64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	return float64(memory.HeapAlloc)
}

// figure summarizes one quantity over the servers of a ring.
type figure struct{ total, mean, busiest float64 }

func (f *figure) add(x float64, servers int) {
	f.total += x
	f.mean += x / float64(servers)
	f.busiest = max(f.busiest, x)
}

// cost is what the servers have done in a period, and what they hold at its end.
type cost struct {
	seconds                 float64
	methods                 map[string]float64 // RPCs of the whole ring
	rpcs, bytes, dials      figure
	connections, goroutines figure
}

// measure returns the cost of the period that begins with act and lasts at least as long as given. If idle is not nil,
// the result omits what the servers would have done anyway.
func (c *cluster) measure(length time.Duration, idle *cost, act func()) cost {
	before, began := c.read(), time.Now()
	act()
	time.Sleep(length - time.Since(began))
	result := cost{seconds: time.Since(began).Seconds(), methods: map[string]float64{}}
	var usual cost
	var periods float64
	if idle != nil {
		usual, periods = *idle, result.seconds/idle.seconds
	}
	for method, n := range usual.methods {
		result.methods[method] = -n * periods
	}
	n := len(c.servers)
	for host, now := range c.read() {
		was, rpcs := before[host], 0.0
		for method, count := range now.rpcs {
			result.methods[method] += count - was.rpcs[method]
			rpcs += count - was.rpcs[method]
		}
		result.rpcs.add(rpcs-usual.rpcs.mean*periods, n)
		result.bytes.add(now.bytes-was.bytes-usual.bytes.mean*periods, n)
		result.dials.add(now.dials-was.dials-usual.dials.mean*periods, n)
		result.connections.add(now.connections, n)
		result.goroutines.add(now.goroutines, n)
	}
	return result
}

// String lists the mean and the busiest server's figures, and the RPCs of the whole ring by method.
func (c cost) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "in %.0f s, mean/busiest:", c.seconds)
	for i, f := range []figure{c.rpcs, c.bytes, c.dials, c.connections, c.goroutines} {
		fmt.Fprintf(&b, " %.1f/%.0f %s,", f.mean, f.busiest, [...]string{"RPCs", "bytes", "dials", "connections", "goroutines"}[i])
	}
	fmt.Fprintf(&b, "\n%.0f RPCs in all:", c.rpcs.total)
	for _, method := range slices.SortedFunc(maps.Keys(c.methods), func(a, b string) int { return cmp.Compare(c.methods[b], c.methods[a]) }) {
		if c.methods[method] >= 1 {
			fmt.Fprintf(&b, " %s %.0f", strings.Replace(method, "Service/", ".", 1), c.methods[method])
		}
	}
	return b.String()
}
