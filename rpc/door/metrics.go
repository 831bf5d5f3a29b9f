package door

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/base/histogram"
)

// Metrics is a prometheus.Collector for the listeners of one protocol. A nil *Metrics records nothing.
type Metrics struct {
	commands *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	lost     prometheus.Counter
	conns    prometheus.Gauge
	accepted prometheus.Counter
	refused  prometheus.Counter
	slow     prometheus.Counter
	panics   prometheus.Counter
	in, out  prometheus.Counter

	collectors []prometheus.Collector
	buffers    histogram.Buffers // of seconds
}

// NewMetrics returns metrics labeled with the name of the protocol. The caller registers them.
func NewMetrics(protocol string) *Metrics {
	labels := prometheus.Labels{"protocol": protocol}
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help, ConstLabels: labels})
	}
	m := &Metrics{
		commands: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "chord_door_commands_total", ConstLabels: labels,
			Help: "Redis and memcached commands, by name and outcome. The outcome unknown means that a write may or may not have taken effect.",
		}, []string{"command", "outcome"}),
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "chord_door_command_seconds", ConstLabels: labels,
			Help:                        "Command latency, by name. Pipelined commands are executed and timed as a group.",
			NativeHistogramBucketFactor: 1.1, Buckets: prometheus.ExponentialBuckets(100e-6, 4, 9),
		}, []string{"command"}),
		lost:     counter("chord_door_lost_writes_total", "Writes that failed or may have failed, and for which the client had asked for no reply."),
		conns:    prometheus.NewGauge(prometheus.GaugeOpts{Name: "chord_door_connections", Help: "Open connections.", ConstLabels: labels}),
		accepted: counter("chord_door_connections_total", "Accepted connections."),
		refused:  counter("chord_door_refused_connections_total", "Connections rejected because the connection limit was reached."),
		slow:     counter("chord_door_cut_connections_total", "Connections closed because the client did not read its replies, did not finish a command, or missed pub/sub messages."),
		panics:   counter("chord_door_panics_total", "Commands that panicked. Any value above 0 indicates a bug."),
		in:       counter("chord_door_received_bytes_total", "Bytes received from clients."),
		out:      counter("chord_door_sent_bytes_total", "Bytes sent to clients."),
	}
	m.collectors = []prometheus.Collector{
		m.commands, m.seconds, m.lost, m.conns, m.accepted, m.refused, m.slow, m.panics, m.in, m.out,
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
	for _, c := range m.collectors {
		c.Collect(out)
	}
}

// Command records the metrics of one command.
type Command struct {
	m    *Metrics
	name string
	used atomic.Pointer[usedCommand] // nil until one has come: most never do, and would fill pages of zeros
}

type usedCommand struct {
	succeeded prometheus.Counter
	seconds   *histogram.Buffer
}

// Command returns the recorder for the named command. Call it once for each command name, and reuse the result.
func (m *Metrics) Command(name string) *Command { return &Command{m: m, name: name} }

// Done records the duration and the outcome of a finished command. If the command succeeded, the failure argument must
// be 0.
func (c *Command) Done(took time.Duration, failure Failure) {
	if c.m == nil {
		return
	}
	u := c.used.Load()
	if u == nil {
		seconds := c.m.buffers.Of(c.m.seconds.WithLabelValues(c.name))
		u = &usedCommand{c.m.commands.WithLabelValues(c.name, Failure(0).String()), seconds}
		c.used.Store(u)
	}
	u.seconds.Observe(took.Seconds())
	if failure == 0 {
		u.succeeded.Inc()
	} else {
		c.m.commands.WithLabelValues(c.name, failure.String()).Inc()
	}
}

// Lost increments the counter of unreported write failures. Call it when a write has failed or may have failed, but the
// client cannot be told because it asked for no reply.
func (m *Metrics) Lost() {
	if m != nil {
		m.lost.Inc()
	}
}

func (m *Metrics) opened() {
	if m != nil {
		m.accepted.Inc()
		m.conns.Inc()
	}
}

func (m *Metrics) closed() {
	if m != nil {
		m.conns.Dec()
	}
}

func (m *Metrics) rejected() {
	if m != nil {
		m.refused.Inc()
	}
}

func (m *Metrics) cut() {
	if m != nil {
		m.slow.Inc()
	}
}

func (m *Metrics) panicked() {
	if m != nil {
		m.panics.Inc()
	}
}

func (m *Metrics) sent(bytes int) {
	if m != nil {
		m.out.Add(float64(bytes))
	}
}
