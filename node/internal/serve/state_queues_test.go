package serve

import (
	"testing"

	"github.com/chordkv/chord/node/kv"
)

// Under overload, the Runner stops early in every turn, and new programs arrive as fast as it finishes them.
func TestPutBackProgramsStarveNoWrite(t *testing.T) {
	const backlog = 10
	newJob := func(kind jobKind) *job { return &job{Op: new(kv.Op), kind: kind} }
	q := &queue{shard: new(queueShard)}
	for range backlog {
		q.putLast([]*job{newJob(program)})
	}
	write := newJob(singleWrite)
	q.putLast([]*job{write, newJob(program)})

	// Each turn runs one program, and only the first turn may take a program from behind the write.
	for range backlog + 2 {
		_, jobs := q.take(new([1]*job))
		if jobs[0] == write {
			return
		}
		q.putBack(jobs[1:])
		q.putLast([]*job{newJob(program)})
	}
	t.Error("the write got no turn")
}
