package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/chordkv/chord/node"
)

// Counters count what a process reports as events.
type Counters struct {
	neighborChanges     prometheus.Counter
	peerFailures        prometheus.Counter
	settleSeconds       prometheus.Histogram
	reconcilesDone      prometheus.Counter
	reconcilesFailed    prometheus.Counter
	recordsSent         prometheus.Counter
	recordsReceived     prometheus.Counter
	bytesSent           prometheus.Counter
	bytesReceived       prometheus.Counter
	recordsDropped      prometheus.Counter
	recordsExpired      prometheus.Counter
	tombstonesCollected prometheus.Counter
	violations          prometheus.Counter
	clockAhead          prometheus.Counter
	claimSeconds        prometheus.Histogram

	peerLogs Throttle // of log lines
}

// NewCounters returns counters at 0 that a registry shows.
func NewCounters(r prometheus.Registerer) *Counters {
	counter := func(name, help string) prometheus.Counter {
		c := prometheus.NewCounter(prometheus.CounterOpts{Name: "chord_" + name, Help: help})
		r.MustRegister(c)
		return c
	}
	reconciles := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chord_reconciles_total", Help: "Comparisons of an arc with a copy elsewhere, by how they ended.",
	}, []string{"result"})
	settle := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "chord_settle_seconds", Help: "From a change of a node's arc or group until all copies agreed again.",
		NativeHistogramBucketFactor: 1.1, Buckets: prometheus.ExponentialBuckets(0.125, 2, 12),
	})
	claim := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "chord_claim_seconds", Help: "From when a node should own a part of its arc, and did not, until it owned it: until then whoever owned it before serves its keys, if he can.",
		NativeHistogramBucketFactor: 1.1, Buckets: prometheus.ExponentialBuckets(0.001, 4, 10),
	})
	r.MustRegister(reconciles, settle, claim)
	return &Counters{
		neighborChanges:     counter("neighbor_changes_total", "Changes of the predecessor or the first successor of a node of this process."),
		peerFailures:        counter("peer_failures_total", "Ring calls that failed in a way that makes the peer count as dead."),
		settleSeconds:       settle,
		reconcilesDone:      reconciles.WithLabelValues("ok"),
		reconcilesFailed:    reconciles.WithLabelValues("error"),
		recordsSent:         counter("records_sent_total", "Records sent to other copies by comparisons of arcs."),
		recordsReceived:     counter("records_received_total", "Records received from other copies by comparisons of arcs."),
		bytesSent:           counter("repair_sent_bytes_total", "Bytes of those records, a fixed 64 each added for what else a record has."),
		bytesReceived:       counter("repair_received_bytes_total", "The same of the records received."),
		recordsDropped:      counter("records_dropped_total", "Records removed here because they belong to, and are safe with, other processes."),
		recordsExpired:      counter("records_expired_total", "Records here whose values were removed because their time was over."),
		tombstonesCollected: counter("tombstones_collected_total", "Deletes of arcs of this process that all copies have forgotten."),
		violations:          counter("violations_total", "Broken invariants of the own state. More than 0 is a bug or a hostile peer."),
		clockAhead:          counter("clock_ahead_refusals_total", "Versions refused because they lie too far in the future."),
		claimSeconds:        claim,
	}
}

// CopiedBytes returns how many bytes comparisons of arcs have sent to replicas and received from them.
func (m *Counters) CopiedBytes() float64 { return valueOf(m.bytesSent) + valueOf(m.bytesReceived) }

// RefusedByClock returns how many versions were refused because they lie too far in the future.
func (m *Counters) RefusedByClock() int64 { return int64(valueOf(m.clockAhead)) }

func valueOf(c prometheus.Counter) float64 {
	var m dto.Metric
	_ = c.Write(&m) // it never fails
	return m.GetCounter().GetValue()
}

// statusCollector shows the state of the process as of the scrape.
type statusCollector struct {
	status   func() node.Status
	draining func() bool
	config   node.Config
}

// Status returns the metrics of what a process says about itself, with its settings.
func Status(status func() node.Status, draining func() bool, config node.Config) prometheus.Collector {
	return &statusCollector{status, draining, config}
}

var (
	descReady      = desc("ready", "1 if all nodes of the process have their places in the ring and serve.")
	descDraining   = desc("draining", "1 if the process refuses new operations of clients.")
	descShare      = desc("node_arc_share", "Part of the ring that the node owns.", "node")
	descServing    = desc("node_serving", "1 if the node has its place in the ring and answers for its arc.", "node")
	descSettled    = desc("node_settled", "1 if all copies of the node's arc agree since the last change of arc or group, but for copies that are not made again yet.", "node")
	descGroup      = desc("node_group_size", "Distinct processes that keep the node's keys.", "node")
	descReplicas   = desc("replicas", "Processes that each key is to be on: 1 as long as the ring has had one process only.")
	descQuorum     = desc("write_quorum", "Processes that have to store a write, and as many have to be known: 1 as long as the ring has had one process only.")
	descTrusted    = desc("clock_trusted", "0 if the process refuses writes because of its clock.")
	descClockOff   = desc("clock_off_seconds", "How far the clock of the machine is ahead of the time that the process goes by, which others have: 0 if it is right.")
	descSuccessors = desc("node_successors", "Length of the node's successor list.", "node")
	descFingers    = desc("node_fingers", "Distinct fingers of the node.", "node")
	descHeard      = desc("routing_nodes", "Nodes of other processes that lookups know by gossip.")
	descClosed     = desc("node_closed_share", "Part of the ring that the node should own, and nobody can, because too few of those who keep the keys take part.", "node")
	descMinority   = desc("minority", "Deprecated: 1 if chord_node_closed_share is above 0 for any node.")
	descWatches    = desc("watches", "Watches of clients that are open at this process, of keys and of prefixes.", "of")
	descBehind     = desc("repair_arcs_behind", "Arcs of this process of which not all copies agree since the last change of arc or group, but for those held.")
	descHeld       = desc("repair_arcs_held", "Arcs of this process of which some copies are not made again yet, because who has them may come back.")
	descComparing  = desc("repair_arcs_comparing", "Arcs of this process that are being compared with their copies.")
	descWaiting    = desc("repair_arcs_waiting", "Arcs of this process that wait to be compared.")
	descLeft       = desc("repair_records_left", "Records that have to be sent or received still, as far as the comparisons under way know.")
	descLeftTime   = desc("repair_left_seconds", "Time that this takes at the rate so far.")
	descRecords    = desc("store_records", "Records in the store, deletes that are remembered included; absent if the store cannot tell.")
	descTombstones = desc("store_tombstones", "Deletes and expired keys in the store that are remembered; absent if the store cannot tell.")
	descExpiring   = desc("store_expiring", "Records in the store that have a value and a time to expire; absent if the store cannot tell.")
	descDisk       = desc("store_disk_bytes", "Bytes that the store takes on disk, 0 in memory.")
	descFree       = desc("store_free_bytes", "Bytes free on the store's file system, 0 in memory.")
	descMemory     = desc("store_memory_bytes", "Memory that records take, those of other processes of the program included that share the limit; absent on disk.")
	descLimit      = desc("store_memory_limit_bytes", "Memory that records may take before writes are refused; absent on disk.")
	descStrained   = desc("store_strained", "1 if the store is so full or slow that others are to own the keys of the process.")
	descWritable   = desc("store_writable", "0 if the store refuses writes, for example because the disk or memory is full.")
)

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("chord_"+name, help, labels, nil)
}

// Describe implements prometheus.Collector.
func (c *statusCollector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		descReady, descDraining, descShare, descServing, descSettled, descGroup, descReplicas, descQuorum, descTrusted, descClockOff, descSuccessors, descFingers,
		descClosed, descMinority, descHeard, descWatches, descBehind, descHeld, descComparing, descWaiting, descLeft, descLeftTime, descRecords, descTombstones, descExpiring, descDisk, descFree, descMemory, descLimit, descStrained, descWritable,
	} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c *statusCollector) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	s, minority := c.status(), false
	gauge(descReady, oneIf(s.Ready))
	gauge(descDraining, oneIf(c.draining()))
	for _, n := range s.Nodes {
		id := n.View.Self.ID.String()
		share := 0.0
		if n.Serving {
			share = n.View.Arc().Share()
		}
		closed := 0.0
		for _, c := range n.Closed {
			closed += c.Arc.Share()
		}
		minority = minority || closed > 0
		gauge(descShare, share, id)
		gauge(descClosed, closed, id)
		gauge(descServing, oneIf(n.Serving), id)
		gauge(descSettled, oneIf(n.Settled), id)
		gauge(descGroup, float64(len(n.Group)), id)
		gauge(descSuccessors, float64(len(n.View.Succs)), id)
		gauge(descFingers, float64(len(n.Fingers)), id)
	}
	replicas := c.config.Replicas
	quorum, _ := c.config.Quorums()
	if s.Alone {
		replicas, quorum = 1, 1
	}
	gauge(descReplicas, float64(replicas))
	gauge(descQuorum, float64(quorum))
	gauge(descTrusted, oneIf(s.ClockError == nil))
	gauge(descClockOff, s.ClockOff.Seconds())
	gauge(descHeard, float64(s.Heard))
	gauge(descMinority, oneIf(minority))
	gauge(descWatches, float64(s.Watches.Keys), "key")
	gauge(descWatches, float64(s.Watches.Prefixes), "prefix")
	gauge(descBehind, float64(s.Repair.Behind))
	gauge(descHeld, float64(s.Repair.Held))
	gauge(descComparing, float64(s.Repair.Comparing))
	gauge(descWaiting, float64(s.Repair.Waiting))
	gauge(descLeft, float64(s.Repair.Left))
	gauge(descLeftTime, s.Repair.LeftTime.Seconds())
	if s.Store.Records >= 0 {
		gauge(descRecords, float64(s.Store.Records))
		gauge(descTombstones, float64(s.Store.Tombstones))
		gauge(descExpiring, float64(s.Store.Expiring))
	}
	gauge(descDisk, float64(s.Store.DiskBytes))
	gauge(descFree, float64(s.Store.FreeBytes))
	if s.Store.MemoryLimit > 0 {
		gauge(descMemory, float64(s.Store.MemoryBytes))
		gauge(descLimit, float64(s.Store.MemoryLimit))
	}
	gauge(descStrained, oneIf(s.Strain != nil))
	gauge(descWritable, oneIf(s.StoreError == nil))
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
