package serve

import (
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// noted is an operation of an ownerBatch that is traced for kv.Notes.
type noted struct {
	op    int // its number in the ownerBatch
	place ring.ID
	began uint64 // see Env.Turn
}

// begin starts the trace of the next operation to be added, if its ring position is traced.
func (e *ownerBatch) begin(place ring.ID) {
	if began := e.server.Turn(place); began != 0 {
		e.noted = append(e.noted, noted{len(e.index), place, began})
	}
}

// saw notes the answer that another process gave to the operation with number i.
func (e *ownerBatch) saw(i int, r *kv.Result, err error) {
	for _, n := range e.noted {
		if n.op == i {
			e.server.Saw(n.began, n.place, &e.ops[i], r, err)
		}
	}
}
