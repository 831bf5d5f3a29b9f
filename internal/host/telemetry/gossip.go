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

// Gossip returns the metrics of a process's gossip. running returns nil until the process gossips, and away how many
// other processes are gone and may come back.
func Gossip(listener *gossip.Listener, running func() *gossip.Gossip, away func() int) prometheus.Collector {
	descs := []*prometheus.Desc{
		descGossipMembers, descGossipDead, descGossipHealth, descGossipEvents, descGossipRefused, descGossipTrafficTx, descGossipTrafficRx,
	}
	return collector{descs, func(out scrape) {
		traffic := listener.Traffic()
		out.counter(descGossipRefused, float64(traffic.Refused.Load()))
		out.counter(descGossipTrafficTx, float64(traffic.SentBytes.Load()))
		out.counter(descGossipTrafficRx, float64(traffic.ReceivedBytes.Load()))
		g := running()
		if g == nil {
			return
		}
		out.gauge(descGossipMembers, float64(len(g.Members())))
		out.gauge(descGossipDead, float64(away()))
		out.gauge(descGossipHealth, float64(g.HealthScore()))
		counts := g.Counts()
		out.counter(descGossipEvents, float64(counts.Joined.Load()), "alive")
		out.counter(descGossipEvents, float64(counts.Changed.Load()), "changed")
		out.counter(descGossipEvents, float64(counts.Dead.Load()), "dead")
		out.counter(descGossipEvents, float64(counts.Left.Load()), "left")
		out.counter(descGossipEvents, float64(counts.Conflicts.Load()), "conflict")
	}}
}
