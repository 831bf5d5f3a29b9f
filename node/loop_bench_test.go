package node_test

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// BenchmarkLoop measures the owner's loop without a network or a frontend. One iteration is a message of 64 puts. Run
// it with -cpu 1,2 to see whether the loop uses several processors.
func BenchmarkLoop(b *testing.B) {
	p := startAlone(b)
	keys := make([][]byte, 100_000)
	for i := range keys {
		keys[i] = fmt.Appendf(nil, "k%d", i)
	}
	value := make([]byte, 100)
	b.ReportAllocs()
	b.SetParallelism(8)
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		ops := make([]node.Op, 64)
		var pending sync.WaitGroup
		for pb.Next() {
			for i := range ops {
				ops[i] = node.Op{Kind: node.OpPut, Key: keys[rand.N(len(keys))], Value: value}
				binary.LittleEndian.PutUint64(ops[i].Request[:], rand.Uint64())
			}
			pending.Add(len(ops))
			p.Submit(b.Context(), ops, func(answers []node.Answer) {
				for i := range answers {
					if err := answers[i].Err; err != nil {
						b.Error(err)
					}
				}
				pending.Add(-len(answers))
			})
			pending.Wait()
		}
	})
}

// startAlone returns the only server of a ring, which runs in real time.
func startAlone(b *testing.B) *node.Process {
	const addr = "10.0.0.1:7400"
	p := &process{id: node.Identity{Process: [16]byte{1}, VNodes: 1}, addr: addr, store: store.NewMemory(), rt: node.NewLive()}
	b.Cleanup(p.rt.Close)
	c := &cluster{procs: map[string]*process{addr: p}}
	var err error
	if p.Process, err = node.New(node.DefaultConfig(), p.id, addr, callbacks{&wire{c: c, from: addr, rt: p.rt}}, p.rt, p.store, node.Events{}); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(p.Stop)
	if err := p.Create(); err != nil {
		b.Fatal(err)
	}
	for !p.Ready() {
		time.Sleep(time.Millisecond)
	}
	return p.Process
}
