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
	wantNoVote(t, func(procs []*process, write func(*process, node.Record)) (during func()) {
		write(procs[1], node.Record{Key: votedKey, Value: []byte("new")})
		write(procs[2], node.Record{Key: votedKey, Value: []byte("new")})
		return func() {
			write(procs[0], node.Record{Key: kv.JournalOf(votedKey), Value: []byte("new")})
			write(procs[0], node.Record{Key: votedKey, Value: []byte("new")})
		}
	})
}

// A large transaction may have been acknowledged while its keys are still unchanged. A replica must not vote for an old
// value, even if the journal is deleted right after the replica has read that value.
func TestNoVoteForATransactionThatEndsDuringTheRead(t *testing.T) {
	wantNoVote(t, func(procs []*process, write func(*process, node.Record)) (during func()) {
		write(procs[0], node.Record{Key: kv.JournalOf(votedKey), Value: []byte("new")})
		return func() { write(procs[0], node.Record{Key: kv.JournalOf(votedKey), Tombstone: true}) }
	})
}

var votedKey = []byte("{tag}a")

// wantNoVote checks that the first of three replicas abstains from a near read of votedKey. prepare runs before the
// near read, and its result runs after that replica's first read of its store. write stores a record in one replica.
func wantNoVote(t *testing.T, prepare func(procs []*process, write func(*process, node.Record)) (during func())) {
	for name, votes := range map[string]func(c *cluster, p *process) bool{
		"for a peer": func(c *cluster, p *process) bool {
			found, err := p.Fetch(c.t.Context(), node.Member{}, node.Ballot{}, []node.Want{{Key: votedKey}})
			if err != nil {
				c.t.Fatal(err)
			}
			return !found[0].Title.IsZero()
		},
		"for itself": func(c *cluster, p *process) bool {
			a := p.DoBatch(c.t.Context(), getAll([][]byte{votedKey}))[0]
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
			c.put(procs[0], string(votedKey), "old")
			time.Sleep(10 * time.Second)
			c.hearAll()
			if !votes(c, procs[0]) {
				c.t.Fatalf("%s: no vote without a transaction", name)
			}
			version := node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: 7}
			during := prepare(procs, func(p *process, r node.Record) {
				r.Version = version
				if r.Tombstone {
					r.Version.Time++
				}
				if _, err := p.disk().Apply([]node.Record{r}); err != nil {
					c.t.Error(err)
				}
			})
			s.reading.Store(new(func(read func()) {
				read()
				during()
			}))
			if votes(c, procs[0]) {
				c.t.Errorf("%s: the replica voted during a transaction", name)
			}
		})
	}
}
