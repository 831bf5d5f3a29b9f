package resp

import (
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/rpc/door"
)

// stats counts what clients do.
type stats struct{ commands, hits, misses atomic.Int64 }

func (s *stats) add(p *pipeline) {
	s.commands.Add(int64(len(p.calls)))
	s.hits.Add(p.hits)
	s.misses.Add(p.misses)
}

func (s *stats) reset() {
	s.commands.Store(0)
	s.hits.Store(0)
	s.misses.Store(0)
}

// count records a command in the metrics. All errors that the command itself produces count as one outcome, refused.
func (c *command) count(took time.Duration, how door.Failure, reply []byte) {
	switch how {
	case 0, door.WrongForm, door.Chunked, door.NotNumber, door.Overflow:
		if how = 0; len(reply) > 0 && reply[0] == '-' {
			how = door.Refused
		}
	}
	c.metric.Done(took, how)
}
