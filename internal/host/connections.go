package host

import (
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// refusalAge is how long a server reports that it has refused a client.
const refusalAge = time.Minute

func (e *env) warnOfRefusal() {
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
