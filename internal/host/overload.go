package host

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// longestRoundTrip returns the round-trip time to the farthest server. It prefers gossip's list, because the time of a
// server that is down consists of timeouts.
func (p *process) longestRoundTrip() (longest time.Duration) {
	var addrs []string
	for _, m := range p.gossiper.alive() {
		addrs = append(addrs, m.Addr)
	}
	if len(addrs) == 0 {
		addrs = p.core.Known()
	}
	for _, addr := range addrs {
		longest = max(longest, p.core.RoundTrip(addr))
	}
	return longest
}

func (e *env) loadStatus() *chordv1.LoadStatus {
	s := e.admission.Stats()
	return &chordv1.LoadStatus{Overloaded: s.Overloaded, Waiting: uint32(s.Waiting)}
}

func (e *env) overloadMetrics() []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "chord_overloaded_seconds_total",
			Help: "Seconds in which requests had to wait because the server was overloaded.",
		}, func() float64 { return float64(e.admission.Stats().Seconds) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "chord_overload_refusals_total",
			Help: "Requests refused because the server was overloaded.",
		}, func() float64 { return float64(e.admission.Stats().Refused) }),
	}
}
