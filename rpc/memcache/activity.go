package memcache

import (
	"cmp"
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// track reports the requests of a run to chord top. A get of several keys counts as one command.
func (s *session) track(took time.Duration, now time.Time) {
	var commands activity.Ops
	name, key := "", []byte(nil)
	for i := range s.requests {
		q := &s.requests[i]
		if name == "" && key == nil {
			key = q.op.Key
		}
		if q.metric != nil {
			commands.Add(q.writes(), q.failed())
			name = cmp.Or(name, q.metric.Name())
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

// writes reports whether a request may modify its key.
func (q *request) writes() bool { return q.edit != nil || q.op.Kind != 0 && q.op.Kind != node.OpGet }

// failed reports whether the client gets an error. A condition that does not hold has a regular reply. A quiet request
// may still be running, so its error must not be read.
func (q *request) failed() bool {
	return !q.quiet && q.err != nil && door.FailureOf(q.err) != door.Refused
}
