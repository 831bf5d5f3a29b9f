package host

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/connlimit"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/load"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// refusalAge is how long a server reports that it has refused a client.
const refusalAge = time.Minute

// connectionLimit limits the connections of the clients of all ports together.
type connectionLimit struct {
	*connlimit.Budget
	refused  atomic.Uint64 // clients, because of any limit on connections
	log      zerolog.Logger
	throttle telemetry.Throttle
}

func newConnectionLimit(conns int, log zerolog.Logger) *connectionLimit {
	c := &connectionLimit{log: log}
	c.Budget = connlimit.New(conns, c.reportRefusal)
	return c
}

func (c *connectionLimit) reportRefusal() {
	c.refused.Add(1)
	c.throttle.Do("connections", func() {
		open, _ := c.Usage()
		c.log.Warn().Int("connections", open).Int("limit", c.Limit()).
			Msg("refusing clients because there are too many connections; run chord doctor")
	})
}

func (c *connectionLimit) status() *chordv1.ConnectionStatus {
	open, lastRefusal := c.Usage()
	return &chordv1.ConnectionStatus{
		Open: uint32(open), Limit: uint32(c.Limit()), Refusing: time.Since(lastRefusal) < refusalAge,
	}
}

func (c *connectionLimit) metric() prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "chord_refused_clients_total",
		Help: "Clients refused on any port because the server, or the name of their token, had too many connections.",
	}, func() float64 { return float64(c.refused.Load()) })
}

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

func loadStatus(admission *load.Admission) *chordv1.LoadStatus {
	s := admission.Stats()
	return &chordv1.LoadStatus{Overloaded: s.Overloaded, Waiting: uint32(s.Waiting)}
}

func overloadMetrics(admission *load.Admission) []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "chord_overloaded_seconds_total",
			Help: "Seconds in which requests had to wait because the server was overloaded.",
		}, func() float64 { return float64(admission.Stats().Seconds) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "chord_overload_refusals_total",
			Help: "Requests refused because the server was overloaded.",
		}, func() float64 { return float64(admission.Stats().Refused) }),
	}
}
