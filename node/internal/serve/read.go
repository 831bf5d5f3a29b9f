package serve

import (
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// This file chooses how the owner answers a read. The package comment explains why each kind of read is linearizable.

// read answers gets as the owner of their keys. It prefers a confirmed read (confirm.go), which does not make the other
// replicas read their stores. If the local store cannot be trusted for a key, it uses a gathered read (gather.go).
//
// A read at level all is always gathered, and so is a read that needs only one response. Gathering one response just
// reads the local store. That is not linearizable if the key has other replicas, because another server may have become
// the owner without this server's knowledge (mutant.ReadAlone).
func (b *batch) read() {
	need := b.server.Need(b.ops[0].Level, b.server.Config.ReadQuorum, len(b.keyRange.Group))
	if mutant.ReadAlone.On() {
		need = 1
	}
	if _, ok := b.server.Peers.(kv.Confirmer); !ok || need == 1 || b.ops[0].Level == kv.LevelAll {
		b.gather(need)
		return
	}
	reads := make([]localRead, 0, len(b.ops))
	var rest []owned
	for i := range b.ops {
		read, ok := b.ops[i].readLocal()
		if !ok {
			rest = append(rest, b.ops[i])
			continue
		}
		held := b.mayHold(read.owned, read.Value)
		if held {
			reads = append(reads, read)
		}
	}
	if len(reads) == 0 {
		b.ops = rest
		b.gather(need)
		return
	}
	b.gatherAsync(rest)
	b.confirm(reads, need)
}

// gatherAsync runs some reads of the batch as gathered reads, on a separate task.
func (b *batch) gatherAsync(reads []owned) {
	if len(reads) > 0 {
		other := batch{server: b.server, keyRange: reads[0].keyRange, ops: reads, deliver: b.deliver}
		b.server.Runtime.Go(func() {
			other.gather(b.server.Need(kv.LevelQuorum, b.server.Config.ReadQuorum, len(other.keyRange.Group)))
		})
	}
}
