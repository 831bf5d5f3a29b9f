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
func (b *ownerBatch) begin(place ring.ID) {
	if began := b.server.Turn(place); began != 0 {
		b.noted = append(b.noted, noted{len(b.index), place, began})
	}
}

// saw notes the answer that another process gave to the operation with number i.
func (b *ownerBatch) saw(i int, r *kv.Result, err error) {
	for _, n := range b.noted {
		if n.op == i {
			b.server.Saw(n.began, n.place, &b.ops[i], r, err)
		}
	}
}
