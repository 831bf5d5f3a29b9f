package host

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// refusalAge is how long a server reports that it has refused a client.
const refusalAge = time.Minute

func (e *env) reportRefusal() {
	e.refused.Add(1)
	e.logThrottle.Do("connections", func() {
		open, _ := e.connections.Usage()
		e.log.Warn().Int("connections", open).Int("limit", e.connections.Limit()).
			Msg("refusing clients because there are too many connections; run chord doctor")
	})
}

func (e *env) connectionStatus() *chordv1.ConnectionStatus {
	open, lastRefusal := e.connections.Usage()
	return &chordv1.ConnectionStatus{
		Open: uint32(open), Limit: uint32(e.connections.Limit()), Refusing: time.Since(lastRefusal) < refusalAge,
	}
}

func (e *env) refusalMetric() prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "chord_refused_clients_total",
		Help: "Clients refused on any port because the server, or the name of their token, had too many connections.",
	}, func() float64 { return float64(e.refused.Load()) })
}
