package node_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// A transaction's journal and its first write may both arrive between two reads of a replica's store. The replica must
// not vote for that write, because the transaction's other keys may still be unchanged.
func TestNoVoteForATransactionThatBeginsDuringTheRead(t *testing.T) {
	key := []byte("{tag}a")
	for name, votes := range map[string]func(c *cluster, p *process) bool{
		"for a peer": func(c *cluster, p *process) bool {
			found, err := p.Fetch(c.t.Context(), node.Member{}, node.Ballot{}, []node.Want{{Key: key}})
			if err != nil {
				c.t.Fatal(err)
			}
			return !found[0].Title.IsZero()
		},
		"for itself": func(c *cluster, p *process) bool {
			a := p.DoBatch(c.t.Context(), getAll([][]byte{key}))[0]
			return a.Err == nil && a.Result.Owner.IsZero()
		},
	} {
		inCluster(t, 16, quiet(), func(c *cluster) {
			s := &interrupted{Memory: store.NewMemory()}
			procs := []*process{c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1}, "10.0.1.1:7400", s), c.start(1), c.start(1)}
			for _, p := range procs {
				p.SetPlacement(ring.BySlot)
			}
			c.assemble(procs)
			c.converge(time.Minute)
			c.put(procs[0], string(key), "old")
			time.Sleep(10 * time.Second)
			c.hearAll()
			if !votes(c, procs[0]) {
				c.t.Fatalf("%s: no vote without a transaction", name)
			}
			version := node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 7}
			write := func(p *process, key []byte) {
				if _, err := p.disk().Apply([]node.Record{{Key: key, Value: []byte("new"), Version: version}}); err != nil {
					c.t.Error(err)
				}
			}
			write(procs[1], key)
			write(procs[2], key)
			during := func(read func()) {
				read()
				write(procs[0], kv.JournalOf(key))
				write(procs[0], key)
			}
			s.reading.Store(&during)
			if votes(c, procs[0]) {
				c.t.Errorf("%s: the replica voted although it has a journal", name)
			}
		})
	}
}
