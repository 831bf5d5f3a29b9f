package door

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// Totals holds the connection and byte counts of a frontend, for the Redis INFO and memcached stats commands. The Open
// field is the current number of connections. The other fields are cumulative.
type Totals struct{ Open, Accepted, Refused, Received, Sent int64 }

// Totals returns the current totals.
func (m *Metrics) Totals() Totals {
	if m == nil {
		return Totals{}
	}
	read := func(from prometheus.Metric) int64 {
		var value dto.Metric
		_ = from.Write(&value) // fails only for a metric that is not well formed
		return int64(value.GetCounter().GetValue() + value.GetGauge().GetValue())
	}
	return Totals{read(m.conns), read(m.accepted), read(m.refused), read(m.in), read(m.out)}
}
