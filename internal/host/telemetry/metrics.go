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
	hops                prometheus.Histogram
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
		Name: "chord_reconciles_total", Help: "Repairs, by result. One repair synchronizes one key range with one other replica.",
	}, []string{"result"})
	settle := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "chord_settle_seconds", Help: "Time that all replicas take to get back in sync after a virtual node's key range or replica set changes.",
		NativeHistogramBucketFactor: 1.1, Buckets: prometheus.ExponentialBuckets(0.125, 2, 12),
	})
	claim := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "chord_claim_seconds", Help: "Time that a virtual node takes to acquire ownership of a key range. The previous owner, if it is up, serves the range meanwhile.",
		NativeHistogramBucketFactor: 1.1, Buckets: prometheus.ExponentialBuckets(0.001, 4, 10),
	})
	hops := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "chord_routing_hops", Help: "Answered RPCs per successful lookup that started on this server, including the RPC to the owner. A forwarded operation counts as a lookup, unless it is sent in a batch to a known owner. Ring maintenance and repair are not counted.",
		Buckets: []float64{0, 1, 2, 3, 4, 5, 6, 8, 12, 16},
	})
	r.MustRegister(reconciles, settle, claim, hops)
	return &Counters{
		neighborChanges:     counter("neighbor_changes_total", "Times that one of this server's virtual nodes changed its predecessor or its first successor."),
		peerFailures:        counter("peer_failures_total", "Failed ring protocol RPCs that caused this server to treat a peer as dead."),
		hops:                hops,
		settleSeconds:       settle,
		reconcilesDone:      reconciles.WithLabelValues("ok"),
		reconcilesFailed:    reconciles.WithLabelValues("error"),
		recordsSent:         counter("records_sent_total", "Records sent to other replicas by repair."),
		recordsReceived:     counter("records_received_total", "Records received from other replicas by repair."),
		bytesSent:           counter("repair_sent_bytes_total", "Bytes of records sent by repair, counting 64 bytes of overhead per record."),
		bytesReceived:       counter("repair_received_bytes_total", "Bytes of records received by repair, counting 64 bytes of overhead per record."),
		recordsDropped:      counter("records_dropped_total", "Records removed from this server after they moved to other servers."),
		recordsExpired:      counter("records_expired_total", "Values removed from this server because their TTL expired."),
		tombstonesCollected: counter("tombstones_collected_total", "Tombstones in this server's key ranges that were removed from all replicas."),
		violations:          counter("violations_total", "Invariant violations in this server's state. Any value above 0 indicates a bug or a malicious peer."),
		clockAhead:          counter("clock_ahead_refusals_total", "Writes rejected because their timestamp is too far in the future."),
		claimSeconds:        claim,
	}
}

// Lookup counts a successful lookup.
func (m *Counters) Lookup(hops int) { m.hops.Observe(float64(hops)) }

// CopiedBytes returns how many bytes comparisons of arcs have sent to replicas and received from them.
func (m *Counters) CopiedBytes() float64 { return valueOf(m.bytesSent) + valueOf(m.bytesReceived) }

// RefusedByClock returns how many versions were refused because they lie too far in the future.
func (m *Counters) RefusedByClock() int64 { return int64(valueOf(m.clockAhead)) }

// Expired returns how many values the server has removed because their TTL expired.
func (m *Counters) Expired() int64 { return int64(valueOf(m.recordsExpired)) }

func valueOf(c prometheus.Counter) float64 {
	var m dto.Metric
	_ = c.Write(&m) // it never fails
	return m.GetCounter().GetValue()
}

var (
	descReady      = desc("ready", "1 if all of the server's virtual nodes have joined the ring and are serving.")
	descDraining   = desc("draining", "1 if the server is rejecting new client operations.")
	descShare      = desc("node_arc_share", "Fraction of the ring that the virtual node owns.", "node")
	descServing    = desc("node_serving", "1 if the virtual node has joined the ring and serves its key range.", "node")
	descSettled    = desc("node_settled", "1 if the replicas of the virtual node's key range have been synchronized since the range or its replica set last changed. Replicas that are down but still within --grace are ignored.", "node")
	descGroup      = desc("node_group_size", "Servers in the virtual node's replica set.", "node")
	descReplicas   = desc("replicas", "Target number of replicas per key; 1 while the ring has only ever had one server.")
	descQuorum     = desc("write_quorum", "Replicas that must store a write; 1 while the ring has only ever had one server.")
	descTrusted    = desc("clock_trusted", "0 if the server is rejecting writes because its clock cannot be trusted.")
	descClockOff   = desc("clock_off_seconds", "Seconds by which this machine's clock is ahead of the other servers' clocks; 0 if the clock is correct. While the clock is wrong, this server uses the other servers' time.")
	descSuccessors = desc("node_successors", "Length of the virtual node's successor list.", "node")
	descFingers    = desc("node_fingers", "Distinct entries in the virtual node's finger table.", "node")
	descHeard      = desc("routing_nodes", "Other servers' virtual nodes that this server learned about through gossip and keeps in its routing table.")
	descClosed     = desc("node_closed_share", "Fraction of the ring that is assigned to the virtual node but unavailable because it has no quorum.", "node")
	descMinority   = desc("minority", "Deprecated: 1 if chord_node_closed_share is above 0 for any virtual node.")
	descWatches    = desc("watches", "Client watches open on this server, by kind (key or prefix).", "of")
	descBehind     = desc("repair_arcs_behind", "Key ranges of this server whose replicas are not yet in sync after the range or its replica set changed, excluding ranges that are waiting for a missing server to return.")
	descHeld       = desc("repair_arcs_held", "Key ranges of this server whose re-replication is delayed because a missing server may return.")
	descComparing  = desc("repair_arcs_comparing", "Key ranges of this server that are being compared with their replicas.")
	descWaiting    = desc("repair_arcs_waiting", "Key ranges of this server that are queued for repair.")
	descLeft       = desc("repair_records_left", "Records that the running repairs still have to send or receive.")
	descLeftTime   = desc("repair_left_seconds", "Estimated time until the running repairs finish, at their rate so far.")
	descRecords    = desc("store_records", "Records in the store, including tombstones; absent if unknown.")
	descTombstones = desc("store_tombstones", "Tombstones of deleted and expired keys in the store; absent if unknown.")
	descExpiring   = desc("store_expiring", "Values in the store that have a TTL; absent if unknown.")
	descDisk       = desc("store_disk_bytes", "Disk space used by the store, without the ballast file; 0 for the memory store.")
	descFree       = desc("store_free_bytes", "Free space on the store's file system; 0 for the memory store.")
	descMemory     = desc("store_memory_bytes", "Memory used by records. If several servers run in one process and share a memory limit, as with --dev, the records of all of them count; absent for the disk store.")
	descLimit      = desc("store_memory_limit_bytes", "Memory that records may use before writes are rejected; absent for the disk store.")
	descStrained   = desc("store_strained", "1 if the store is so full or slow that the server hands ownership of its key ranges to other servers.")
	descWritable   = desc("store_writable", "0 if the store is rejecting writes, for example because the disk or memory is full.")
)

// collector exports metrics that are read at each scrape. It lists them beforehand, because some can be absent.
type collector struct {
	descs   []*prometheus.Desc
	collect func(scrape)
}

// Describe implements prometheus.Collector.
func (c collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) { c.collect(out) }

// scrape receives the current values of metrics.
type scrape chan<- prometheus.Metric

func (s scrape) gauge(d *prometheus.Desc, value float64, labels ...string) {
	s <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
}

func (s scrape) counter(d *prometheus.Desc, value float64, labels ...string) {
	s <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, value, labels...)
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("chord_"+name, help, labels, nil)
}

// Status returns the metrics of what a process says about itself, with its settings.
func Status(status func() node.Status, draining func() bool, config node.Config) prometheus.Collector {
	descs := []*prometheus.Desc{
		descReady, descDraining, descShare, descServing, descSettled, descGroup, descReplicas, descQuorum, descTrusted, descClockOff, descSuccessors, descFingers,
		descClosed, descMinority, descHeard, descWatches, descBehind, descHeld, descComparing, descWaiting, descLeft, descLeftTime, descRecords, descTombstones, descExpiring, descDisk, descFree, descMemory, descLimit, descStrained, descWritable,
	}
	return collector{descs, func(out scrape) {
		s, minority := status(), false
		out.gauge(descReady, oneIf(s.Ready))
		out.gauge(descDraining, oneIf(draining()))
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
			out.gauge(descShare, share, id)
			out.gauge(descClosed, closed, id)
			out.gauge(descServing, oneIf(n.Serving), id)
			out.gauge(descSettled, oneIf(n.Settled), id)
			out.gauge(descGroup, float64(len(n.Group)), id)
			out.gauge(descSuccessors, float64(len(n.View.Succs)), id)
			out.gauge(descFingers, float64(len(n.Fingers)), id)
		}
		replicas := config.Replicas
		quorum, _ := config.Quorums()
		if s.Alone {
			replicas, quorum = 1, 1
		}
		out.gauge(descReplicas, float64(replicas))
		out.gauge(descQuorum, float64(quorum))
		out.gauge(descTrusted, oneIf(s.ClockError == nil))
		out.gauge(descClockOff, s.ClockOff.Seconds())
		out.gauge(descHeard, float64(s.Heard))
		out.gauge(descMinority, oneIf(minority))
		out.gauge(descWatches, float64(s.Watches.Keys), "key")
		out.gauge(descWatches, float64(s.Watches.Prefixes), "prefix")
		out.gauge(descBehind, float64(s.Repair.Behind))
		out.gauge(descHeld, float64(s.Repair.Held))
		out.gauge(descComparing, float64(s.Repair.Comparing))
		out.gauge(descWaiting, float64(s.Repair.Waiting))
		out.gauge(descLeft, float64(s.Repair.Left))
		out.gauge(descLeftTime, s.Repair.LeftTime.Seconds())
		if s.Store.Records >= 0 {
			out.gauge(descRecords, float64(s.Store.Records))
			out.gauge(descTombstones, float64(s.Store.Tombstones))
			out.gauge(descExpiring, float64(s.Store.Expiring))
		}
		out.gauge(descDisk, float64(s.Store.DiskBytes))
		out.gauge(descFree, float64(s.Store.FreeBytes))
		if s.Store.MemoryLimit > 0 {
			out.gauge(descMemory, float64(s.Store.MemoryBytes))
			out.gauge(descLimit, float64(s.Store.MemoryLimit))
		}
		out.gauge(descStrained, oneIf(s.Strain != nil))
		out.gauge(descWritable, oneIf(s.StoreError == nil))
	}}
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
