package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/rpc/gossip"
)

var (
	descGossipMembers   = desc("gossip_members", "Servers that gossip reports as alive, including this one.")
	descGossipDead      = desc("gossip_dead", "Servers that gossip reported as dead or stopped within the last hour and that have not returned. Of those that new servers have replaced, at most 16 are counted.")
	descGossipHealth    = desc("gossip_health_score", "0 while gossip probes are answered on time; 1 while this server itself seems too slow to detect other servers' failures reliably.")
	descGossipEvents    = desc("gossip_events_total", "Membership events received through gossip, by type.", "event")
	descGossipRefused   = desc("gossip_refused_total", "Gossip packets and streams rejected as malformed or from another cluster.")
	descGossipTrafficTx = desc("gossip_sent_bytes_total", "Bytes sent in gossip packets, excluding headers.")
	descGossipTrafficRx = desc("gossip_received_bytes_total", "Bytes received in gossip packets, excluding headers.")
)

// gossipCollector shows what gossip says, and how much it says.
type gossipCollector struct {
	listener *gossip.Listener
	running  func() *gossip.Gossip
	away     func() int
}

// Gossip returns the metrics of a process's gossip. running returns nil until the process gossips, and away how many
// other processes are gone and may come back.
func Gossip(listener *gossip.Listener, running func() *gossip.Gossip, away func() int) prometheus.Collector {
	return &gossipCollector{listener, running, away}
}

// Describe implements prometheus.Collector.
func (c *gossipCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		descGossipMembers, descGossipDead, descGossipHealth, descGossipEvents, descGossipRefused, descGossipTrafficTx, descGossipTrafficRx,
	} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *gossipCollector) Collect(out chan<- prometheus.Metric) {
	send := func(d *prometheus.Desc, kind prometheus.ValueType, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, kind, value, labels...)
	}
	traffic := c.listener.Traffic()
	send(descGossipRefused, prometheus.CounterValue, float64(traffic.Refused.Load()))
	send(descGossipTrafficTx, prometheus.CounterValue, float64(traffic.SentBytes.Load()))
	send(descGossipTrafficRx, prometheus.CounterValue, float64(traffic.ReceivedBytes.Load()))
	g := c.running()
	if g == nil {
		return
	}
	send(descGossipMembers, prometheus.GaugeValue, float64(len(g.Members())))
	send(descGossipDead, prometheus.GaugeValue, float64(c.away()))
	send(descGossipHealth, prometheus.GaugeValue, float64(g.HealthScore()))
	counts := g.Counts()
	for _, e := range []struct {
		event string
		count uint64
	}{
		{"alive", counts.Joined.Load()},
		{"changed", counts.Changed.Load()},
		{"dead", counts.Dead.Load()},
		{"left", counts.Left.Load()},
		{"conflict", counts.Conflicts.Load()},
	} {
		send(descGossipEvents, prometheus.CounterValue, float64(e.count), e.event)
	}
}
