package serve

import (
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// read answers gets as the owner of their keys: from the local store if the members confirm that it still is the owner
// (see confirm), else with what the members have (see gather).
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

// apart has some reads of the batch gathered, on a task of their own.
func (b *batch) gatherAsync(reads []owned) {
	if len(reads) > 0 {
		other := batch{server: b.server, keyRange: reads[0].keyRange, ops: reads, deliver: b.deliver}
		b.server.Runtime.Go(func() {
			other.gather(b.server.Need(kv.LevelQuorum, b.server.Config.ReadQuorum, len(other.keyRange.Group)))
		})
	}
}
