package host

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// A server with data and a silent client receives few RPCs, whatever the size of its ring.
func TestIdleTraffic(t *testing.T) {
	testtier.FullOnly(t)
	for _, servers := range []int{3, 9, 27} {
		memnet.Run(t, fmt.Sprint(servers), func(t *testing.T) {
			metrics := prometheus.NewRegistry()
			cfgs := make([]Config, servers)
			for i := range cfgs {
				cfgs[i] = inMemory()
				cfgs[i].VNodes, cfgs[i].Resp = defaults.VNodes, "127.0.0.1:0"
			}
			for i, p := range runRing(t, cfgs, Options{Registerer: metrics}) {
				command := redisLines(t, p.Doors()[0])
				for key := range 20 {
					command(fmt.Sprintf("SET key-%d-%d value", i, key), "+OK")
				}
			}
			time.Sleep(30 * time.Second)
			// In the first minute, the servers are still looking for the checkers of the self-check.
			for _, period := range []struct {
				length time.Duration
				most   float64
			}{{time.Minute, 7}, {2 * time.Minute, 4}} {
				before := rpcsByMethod(t, metrics)
				time.Sleep(period.length)
				total, rates := 0.0, make(map[string]string)
				for method, n := range rpcsByMethod(t, metrics) {
					if rate := (n - before[method]) / period.length.Seconds() / float64(servers); rate > 0 {
						total += rate
						rates[method] = fmt.Sprintf("%.2f", rate)
					}
				}
				t.Logf("for %v, %.1f RPCs per server and second: %v", period.length, total, rates)
				if total == 0 || total > period.most {
					t.Errorf("want at most %v", period.most)
				}
			}
		})
	}
}

// rpcsByMethod returns how many RPCs all servers have received.
func rpcsByMethod(t *testing.T, metrics *prometheus.Registry) map[string]float64 {
	families, err := metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	counts := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			for _, label := range m.GetLabel() {
				if f.GetName() == "chord_rpc_requests_total" && label.GetName() == "method" {
					counts[label.GetValue()] += m.GetCounter().GetValue()
				}
			}
		}
	}
	return counts
}
