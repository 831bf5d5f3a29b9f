package rpc_test

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// A scan saves the quorum read of a key only if a read quorum has voted for one version.
func TestScanReadsWhatListingsDoNotProve(t *testing.T) {
	const key = "key"
	keysOnly := rpc.ScanOptions{KeysOnly: true}
	overwrite := func(p *fakeProcess, n int) {
		r := p.data[key]
		r.Version.Time += uint64(n)
		p.data[key] = r
	}
	for _, test := range []struct {
		name           string
		opts           rpc.ScanOptions
		change         func(i int, p *fakeProcess) // for each replica, starting with the owner
		single, quorum int                         // reads
	}{
		{name: "proven", opts: keysOnly},
		{name: "proven, with its value", single: 1},
		{name: "with metadata", opts: rpc.ScanOptions{Bare: true}, quorum: 1},
		{name: "level all", opts: rpc.ScanOptions{KeysOnly: true, Level: node.LevelAll}, quorum: 1},
		{"read quorum of three", keysOnly, func(_ int, p *fakeProcess) { p.ring.readQuorum = 3 }, 0, 1},
		{"earlier release", keysOnly, func(_ int, p *fakeProcess) { p.votes = false }, 0, 1},
		{"one voter", keysOnly, func(i int, p *fakeProcess) { p.votes = i == 0 }, 0, 1},
		{"unfinished overwrite", keysOnly, func(i int, p *fakeProcess) { overwrite(p, 2-i) }, 0, 1},
		{"unfinished first write", keysOnly, func(i int, p *fakeProcess) {
			if i > 0 {
				delete(p.data, key)
			}
		}, 0, 1},
		{"overwritten after the listing", rpc.ScanOptions{}, func(_ int, p *fakeProcess) {
			p.disturb = func(fakeOp) misbehavior {
				overwrite(p, 1)
				return misbehavior{}
			}
		}, 1, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r, at := newFakeRing(t, 3), ring.Hash([]byte(key))
				r.set(func() {
					for i, p := range r.group(at) {
						p.votes, p.data[key] = true, node.Record{Key: []byte(key), Value: []byte("v"), Version: node.Version{Time: 1}}
						p.distant.Store(i == 2) // the other two form the quorum
						if test.change != nil {
							test.change(i, p)
						}
					}
				})
				found := 0
				err := r.client(nil).Scan(t.Context(), ring.Arc{After: at.Prev(), Through: at}, node.Cursor{}, test.opts, func(node.Record) error {
					found++
					return nil
				})
				time.Sleep(time.Second) // for the distant replica's handler
				reads := map[node.Level]int{}
				r.set(func() {
					for _, p := range r.members {
						for _, op := range p.received {
							reads[op.Level]++
						}
					}
				})
				if err != nil || found != 1 || reads[node.LevelOne] != test.single || reads[node.LevelQuorum] != test.quorum {
					t.Errorf("got %d keys, %v, and the reads %v; want 1 key, %d single and %d quorum reads", found, err, reads, test.single, test.quorum)
				}
			})
		})
	}
}

// However many listings arrive, a server reads 16 pages at a time, and the others wait. With two processors, it starts
// only four until those prove to be slow.
func TestListingsWaitTheirTurn(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	bubble(t, func(t *testing.T) {
		var started atomic.Int64
		s := serve(t, &stub{list: func(ring.Arc, node.Cursor, int) ([]node.Entry, error) {
			started.Add(1)
			time.Sleep(450 * time.Millisecond)
			return nil, nil
		}}, rpc.ServerOptions{})
		peers := newPeers(t)
		var callers sync.WaitGroup
		defer callers.Wait()
		for range 24 {
			callers.Go(func() {
				if _, err := peers.List(t.Context(), ring.Ref{Addr: s.addr}, ring.FullArc(), node.Cursor{}, 1); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(99 * time.Millisecond)
		first := started.Load()
		time.Sleep(350 * time.Millisecond)
		if all := started.Load(); first != 4 || all != 16 {
			t.Errorf("%d listings started at once and %d in all, want 4 and 16", first, all)
		}
	})
}
