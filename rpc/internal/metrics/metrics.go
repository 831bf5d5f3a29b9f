package metrics

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/stats"

	"github.com/chordkv/chord/internal/base/histogram"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Metrics is a prometheus.Collector of RPC and traffic metrics. The Server and the Peers of one server share a Metrics.
// A nil *Metrics records nothing.
type Metrics struct {
	requests  *prometheus.CounterVec   // unary calls and streams that ended, by method and code
	opSeconds *prometheus.HistogramVec // client operations, by kind and whether they were direct
	opErrors  *prometheus.CounterVec   // client operations that failed, by kind and code
	inFlight  prometheus.Gauge
	batch     *prometheus.HistogramVec
	sent      *prometheus.CounterVec
	received  *prometheus.CounterVec
	conns     *prometheus.GaugeVec
	panics    prometheus.Counter
	unread    prometheus.Gauge
	slow      prometheus.Counter

	ops        [node.OpProgram + 1][2]prometheus.Observer // opSeconds, looked up once
	readOnly   [2]prometheus.Observer                     // the same for read-only programs
	direct     [node.OpProgram + 1]*histogram.Buffer      // for ops[kind][1], which gets most observations
	buffers    histogram.Buffers
	collectors []prometheus.Collector
	open       atomic.Int64 // client operations in flight
	held       atomic.Int64 // bytes held for unread responses
}

// readProgram is the label of a program that cannot write.
const readProgram = "read_program"

// NewMetrics returns a new set of metrics. Register it once.
func NewMetrics() *Metrics {
	m := &Metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chord_rpc_requests_total", Help: "RPCs received from servers and clients, by method and gRPC code. A stream is counted when it ends.",
		}, []string{"method", "code"}),
		opSeconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "chord_rpc_op_seconds", Help: "Latency of client operations on this server, by operation. The operation program is a group of Redis commands that another server has sent to the owner of their keys, and read_program is such a group that cannot write. direct is true if the sender ruled out forwarding.",
			NativeHistogramBucketFactor: 1.1, Buckets: prometheus.ExponentialBuckets(100e-6, 4, 9),
		}, []string{"op", "direct"}),
		opErrors: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chord_rpc_op_errors_total", Help: "Failed client operations, by operation and gRPC code.",
		}, []string{"op", "code"}),
		batch: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "chord_rpc_batch_calls", Help: "Calls per message of a Batch stream, by service and direction.",
			Buckets: prometheus.ExponentialBuckets(1, 2, 11),
		}, []string{"service", "direction"}),
		sent: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chord_rpc_sent_bytes_total", Help: "RPC bytes sent, on incoming (side=server) and outgoing (side=peer) connections.",
		}, []string{"side"}),
		received: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chord_rpc_received_bytes_total", Help: "RPC bytes received, on incoming (side=server) and outgoing (side=peer) connections.",
		}, []string{"side"}),
		conns: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "chord_rpc_connections", Help: "Open RPC connections, incoming (side=server) and outgoing (side=peer).",
		}, []string{"side"}),
		panics: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "chord_rpc_panics_total", Help: "RPCs that panicked. Each one is a bug.",
		}),
	}
	m.inFlight = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "chord_rpc_ops_in_flight", Help: "Client operations in flight.",
	})
	for kind := node.OpGet; kind <= node.OpProgram; kind++ {
		m.ops[kind] = [2]prometheus.Observer{
			m.opSeconds.WithLabelValues(kind.String(), "false"), m.opSeconds.WithLabelValues(kind.String(), "true"),
		}
		m.direct[kind] = m.buffers.Of(m.ops[kind][1])
	}
	m.readOnly = [2]prometheus.Observer{m.opSeconds.WithLabelValues(readProgram, "false"), m.opSeconds.WithLabelValues(readProgram, "true")}
	m.unread = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "chord_rpc_unread_bytes", Help: "Bytes reserved for responses that are being prepared or that clients and other servers have not read yet.",
	})
	m.slow = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "chord_rpc_slow_readers_total", Help: "RPCs delayed and watches canceled because the caller had not read earlier responses.",
	})
	m.collectors = []prometheus.Collector{
		m.requests, m.opSeconds, m.opErrors, m.inFlight, m.batch, m.sent, m.received, m.conns, m.panics, m.unread, m.slow,
	}
	return m
}

// Describe implements prometheus.Collector.
func (m *Metrics) Describe(out chan<- *prometheus.Desc) {
	for _, c := range m.collectors {
		c.Describe(out)
	}
}

// Collect implements prometheus.Collector.
func (m *Metrics) Collect(out chan<- prometheus.Metric) {
	m.buffers.Flush()
	m.inFlight.Set(float64(m.open.Load()))
	m.unread.Set(float64(m.held.Load()))
	for _, c := range m.collectors {
		c.Collect(out)
	}
}

// Counter updates a Metrics, and does nothing if that is nil. It is a separate type because Metrics is part of the
// public API, and these methods must not be.
type Counter struct{ m *Metrics }

// Into returns a Counter that updates m, which may be nil.
func Into(m *Metrics) Counter { return Counter{m} }

// Request counts a finished RPC.
func (c Counter) Request(method string, code codes.Code) {
	if c.m != nil {
		c.m.requests.WithLabelValues(strings.TrimPrefix(method, "/chord.v1."), code.String()).Inc()
	}
}

// StartOps counts n client operations as in flight, and returns their start time. The time is zero if metrics are
// disabled.
func (c Counter) StartOps(n int) (start time.Time) {
	if c.m == nil {
		return time.Time{}
	}
	c.m.open.Add(int64(n))
	return time.Now()
}

// EndOp records the end of an operation that StartOps has counted.
func (c Counter) EndOp(op *node.Op, direct bool, start, end time.Time, err error) {
	if c.m == nil {
		return
	}
	c.m.open.Add(-1)
	kind := op.Kind
	if kind < node.OpGet || kind > node.OpProgram {
		return // an invalid kind has no histogram
	}
	by := 0
	if direct {
		by = 1
	}
	readOnly, seconds := kind == node.OpProgram && op.Floor == 0, c.m.ops[kind][by]
	if readOnly {
		seconds = c.m.readOnly[by]
	} else if direct {
		seconds = c.m.direct[kind]
	}
	seconds.Observe(end.Sub(start).Seconds())
	if err != nil {
		label := kind.String()
		if readOnly {
			label = readProgram
		}
		code, _, _ := wire.Classify(err)
		c.m.opErrors.WithLabelValues(label, code.String()).Inc()
	}
}

// Batches returns the histogram of the number of calls in a message, or nil if metrics are disabled.
func (c Counter) Batches(service, direction string) prometheus.Observer {
	if c.m == nil {
		return nil
	}
	return c.m.buffers.Of(c.m.batch.WithLabelValues(service, direction))
}

// Panicked counts an RPC that panicked.
func (c Counter) Panicked() {
	if c.m != nil {
		c.m.panics.Inc()
	}
}

// Holds adds to the bytes held for unread responses. A negative number subtracts.
func (c Counter) Holds(bytes int) {
	if c.m != nil {
		c.m.held.Add(int64(bytes))
	}
}

// Slowed counts a call that was delayed or canceled because its caller had not read earlier responses.
func (c Counter) Slowed() {
	if c.m != nil {
		c.m.slow.Inc()
	}
}

// Traffic returns the counter of bytes and connections for one side, which is "server" or "peer".
func (c Counter) Traffic(side string) *Traffic {
	if c.m == nil {
		return nil
	}
	return &Traffic{c.m.sent.WithLabelValues(side), c.m.received.WithLabelValues(side), c.m.conns.WithLabelValues(side)}
}

// Traffic counts bytes and connections. It implements stats.Handler for gRPC, and frames.Traffic for frames streams. A
// nil *Traffic counts nothing.
type Traffic struct {
	sent, received prometheus.Counter
	conns          prometheus.Gauge
}

var _ stats.Handler = (*Traffic)(nil)

// Opened counts a new connection.
func (t *Traffic) Opened() {
	if t != nil {
		t.conns.Inc()
	}
}

// Closed counts a closed connection.
func (t *Traffic) Closed() {
	if t != nil {
		t.conns.Dec()
	}
}

// Sent counts sent bytes.
func (t *Traffic) Sent(bytes int) {
	if t != nil {
		t.sent.Add(float64(bytes))
	}
}

// Received counts received bytes.
func (t *Traffic) Received(bytes int) {
	if t != nil {
		t.received.Add(float64(bytes))
	}
}

// TagRPC implements stats.Handler.
func (t *Traffic) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

// HandleRPC implements stats.Handler.
func (t *Traffic) HandleRPC(_ context.Context, s stats.RPCStats) {
	switch s := s.(type) {
	case *stats.InPayload:
		t.Received(s.WireLength)
	case *stats.InHeader:
		t.Received(s.WireLength)
	case *stats.InTrailer:
		t.Received(s.WireLength)
	case *stats.OutPayload:
		t.Sent(s.WireLength)
	}
}

// TagConn implements stats.Handler.
func (t *Traffic) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

// HandleConn implements stats.Handler.
func (t *Traffic) HandleConn(_ context.Context, s stats.ConnStats) {
	switch s.(type) {
	case *stats.ConnBegin:
		t.Opened()
	case *stats.ConnEnd:
		t.Closed()
	}
}

// Operations calls fn with each latency histogram of client operations. The histograms include operations forwarded by
// other servers.
//
// Each kind of operation has two histograms. One counts direct operations, for which the sender disallowed forwarding.
// The other counts all remaining operations. Read-only programs have two more histograms, which are reported as
// node.OpGet.
func (m *Metrics) Operations(fn func(kind node.Kind, durations *dto.Histogram)) {
	m.buffers.Flush()
	report := func(kind node.Kind, histograms [2]prometheus.Observer) {
		for _, o := range histograms {
			var figures dto.Metric
			if o, ok := o.(interface{ Write(*dto.Metric) error }); ok && o.Write(&figures) == nil {
				fn(kind, figures.GetHistogram())
			}
		}
	}
	for kind := range m.ops {
		report(node.Kind(kind), m.ops[kind])
	}
	report(node.OpGet, m.readOnly)
}

// Failures returns the numbers of failed client operations and of RPCs that panicked.
func (m *Metrics) Failures() (ops, panics float64) {
	return total(m.opErrors), total(m.panics)
}

// total returns the sum of a collector's counters.
func total(c prometheus.Collector) (sum float64) {
	all := make(chan prometheus.Metric)
	go func() {
		defer close(all)
		c.Collect(all)
	}()
	for m := range all {
		var figures dto.Metric
		if m.Write(&figures) == nil {
			sum += figures.GetCounter().GetValue()
		}
	}
	return sum
}
