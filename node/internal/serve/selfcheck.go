package serve

import (
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// The self-check of a running ring (kv.Notes) verifies the responses for a sample of the keys. This file reports the
// responses to operations that were forwarded in a batch.

// noted is an operation of an ownerBatch whose key is in the sample.
type noted struct {
	op    int // position in ownerBatch.ops
	place ring.ID
	began uint64 // start of the operation; see Env.Turn
}

// begin records the start of operation i, if its key is in the sample.
func (b *ownerBatch) begin(i int, place ring.ID) {
	if began := b.server.Turn(place); began != 0 {
		b.noted = append(b.noted, noted{i, place, began})
	}
}

// saw reports another server's response to operation i, if its key is in the sample.
func (b *ownerBatch) saw(i int, r *kv.Result, err error) {
	for _, n := range b.noted {
		if n.op == i {
			b.server.Saw(n.began, n.place, &b.ops[i], r, err)
		}
	}
}
