package evict

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// Metrics returns the collectors for the bounded databases.
func (c *Cache) Metrics() (all []prometheus.Collector) {
	for _, d := range c.databases {
		opts := func(name, help string) prometheus.Opts {
			return prometheus.Opts{Name: name, Help: help, ConstLabels: prometheus.Labels{"db": strconv.Itoa(d.DB)}}
		}
		gauge := func(name, help string, value func() int64) {
			all = append(all, prometheus.NewGaugeFunc(prometheus.GaugeOpts(opts(name, help)), func() float64 { return float64(value()) }))
		}
		counter := func(name, help string, value func() int64) {
			all = append(all, prometheus.NewCounterFunc(prometheus.CounterOpts(opts(name, help)), func() float64 { return float64(value()) }))
		}
		gauge("chord_eviction_active", "1 if this server enforces the database's bound, otherwise 0.", func() int64 {
			if d.budget.active.Load() {
				return 1
			}
			return 0
		})
		gauge("chord_eviction_differing_servers", "Neighboring servers whose --evict setting for the database differs.", d.differing.Load)
		gauge("chord_eviction_limit_bytes", "This server's share of the database's bound.", d.budget.limit.Load)
		gauge("chord_eviction_used_bytes", "Size of the database's keys that this server owns.", d.used.Load)
		counter("chord_eviction_evicted_keys_total", "Keys that this server has evicted.", d.evicted.Load)
		counter("chord_eviction_delayed_writes_total", "Writes that had to wait for space.", d.budget.delayed.Load)
		counter("chord_eviction_refused_writes_total", "Writes that were refused for lack of space.", d.budget.refused.Load)
	}
	return all
}
