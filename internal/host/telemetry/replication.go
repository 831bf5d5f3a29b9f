package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/contract/replication"
)

// replicationCollector exports the state of a server's replica sets.
type replicationCollector struct {
	self   string
	status func() *replication.Status
}

// Replication returns the metrics of the replica sets of the server at the address self.
func Replication(self string, status func() *replication.Status) prometheus.Collector {
	return &replicationCollector{self, status}
}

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

// Describe implements prometheus.Collector.
func (c *replicationCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descLagShare, descLagCopied, descLagLeft, descLagLeftTime, descLagIdle, descSmallestSet, descOutgoing, descOwnerless} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *replicationCollector) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	s := c.status()
	if s == nil {
		return
	}
	// The server always lists itself, so that a query for a healthy ring returns zeros instead of nothing.
	for _, l := range replication.Merge(append(s.Behind, replication.Lag{Addr: c.self})) {
		gauge(descLagShare, l.Share, l.Addr)
		gauge(descLagCopied, float64(l.Copied), l.Addr)
		gauge(descLagLeft, float64(l.Left), l.Addr)
		gauge(descLagLeftTime, float64(l.LeftMS)/1000, l.Addr)
		gauge(descLagIdle, float64(l.IdleMS)/1000, l.Addr)
	}
	if s.SmallestSet > 0 {
		gauge(descSmallestSet, float64(s.SmallestSet))
	}
	gauge(descOutgoing, s.Outgoing)
	gauge(descOwnerless, s.Ownerless)
}
