package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/contract/replication"
)

var (
	descLagShare    = desc("replica_behind_share", "Fraction of the ring that this server owns or is taking over, and in which the replica is down or not in sync. Other servers appear only while they are behind.", "replica")
	descLagCopied   = desc("replica_records_copied", "Records that this server has copied to the replica since the replica fell behind.", "replica")
	descLagLeft     = desc("replica_records_left", "Estimated records that this server still has to copy to the replica.", "replica")
	descLagLeftTime = desc("replica_left_seconds", "Estimated time until the replica is in sync with this server; 0 if unknown.", "replica")
	descLagIdle     = desc("replica_idle_seconds", "Time since the copy to the replica last advanced; 0 if the replica is down or in sync.", "replica")
	descSmallestSet = desc("replica_set_min_size", "Members of the smallest replica set among the key ranges that this server owns; absent if it owns none.")
	descOutgoing    = desc("ownership_outgoing_share", "Fraction of the ring that this server owns although the ring assigns it elsewhere.")
	descOwnerless   = desc("ownership_vacant_share", "Fraction of the ring that is unavailable until this server has taken it over or has filled a replica for its quorum, excluding chord_node_closed_share.")
)

// Replication returns the metrics of the replica sets of the server at the address self.
func Replication(self string, status func() *replication.Status) prometheus.Collector {
	descs := []*prometheus.Desc{descLagShare, descLagCopied, descLagLeft, descLagLeftTime, descLagIdle, descSmallestSet, descOutgoing, descOwnerless}
	return collector{descs, func(out scrape) {
		s := status()
		if s == nil {
			return
		}
		// The server always lists itself, so that a query for a healthy ring returns zeros instead of nothing.
		for _, l := range replication.Merge(append(s.Behind, replication.Lag{Addr: self})) {
			out.gauge(descLagShare, l.Share, l.Addr)
			out.gauge(descLagCopied, float64(l.Copied), l.Addr)
			out.gauge(descLagLeft, float64(l.Left), l.Addr)
			out.gauge(descLagLeftTime, float64(l.LeftMS)/1000, l.Addr)
			out.gauge(descLagIdle, float64(l.IdleMS)/1000, l.Addr)
		}
		if s.SmallestSet > 0 {
			out.gauge(descSmallestSet, float64(s.SmallestSet))
		}
		out.gauge(descOutgoing, s.Outgoing)
		out.gauge(descOwnerless, s.Ownerless)
	}}
}
