package memcache

import (
	"time"

	"github.com/chordkv/chord/internal/activity"
)

// track reports the requests of a run to chord top. A get of several keys counts as one command.
func (s *session) track(took time.Duration, now time.Time) {
	commands, name, key := 0, "", []byte(nil)
	for i := range s.requests {
		q := &s.requests[i]
		if commands == 0 && key == nil {
			key = q.op.Key
		}
		if q.metric != nil {
			if commands++; commands == 1 {
				name = q.metric.Name()
			}
		}
	}
	batch := s.door.keys.Activity.Finished(activity.Memcached, commands, took, now)
	for i := range s.requests {
		batch.Stored(s.requests[i].op.Key)
	}
	if batch.Slow() {
		batch.DescribeOp(s.conn.RemoteAddr(), now, name, key)
	}
}
