package host

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// listPeers is two peers that have a list with pages.
type listPeers struct {
	t        *testing.T
	peers    [2]*examinedServer
	key      []byte
	elements [][]byte
}

func startListPeers(t *testing.T) *listPeers {
	l := &listPeers{t: t, key: []byte("list"), elements: slices.Repeat([][]byte{make([]byte, 3000)}, 30)}
	w := &examinedRing{t: t}
	for i, cfg := range []Config{newLaptop(t, "127.0.0.2").cfg, newLaptop(t, "127.0.0.3", "127.0.0.2:7400").cfg} {
		l.peers[i] = w.start(cfg, byte(i+1))
	}
	time.Sleep(10 * time.Second)
	l.update(l.peers[0], true, func(c *collection.Collection) { c.Insert(0, l.elements) })
	l.update(l.peers[0], true, func(c *collection.Collection) { c.Insert(0, l.elements) })
	return l
}

func (l *listPeers) ringOf(p *examinedServer) collection.Ring {
	return func(ops []node.Op) []node.Answer { return rpc.DoAll(l.t.Context(), p.core.Do, ops) }
}

func (l *listPeers) must(p *examinedServer, op node.Op) node.Result {
	l.t.Helper()
	op.Key = l.key
	r, err := p.core.Do(l.t.Context(), op)
	if err != nil {
		l.t.Fatal(err)
	}
	return r
}

// update changes the list like a writer that crashes, either after it has stored the head or before.
func (l *listPeers) update(p *examinedServer, storeHead bool, change func(*collection.Collection)) {
	l.t.Helper()
	c, _ := collection.Open(node.List, l.key, l.must(p, node.Op{Kind: node.OpGet}).Value, l.ringOf(p), collection.SizesFor(256<<10))
	change(c)
	head, err := c.Value()
	if err != nil {
		l.t.Fatal(err)
	}
	if storeHead {
		l.must(p, node.Op{Kind: node.OpPut, Value: head, Form: node.List})
	}
}

// pages returns the list's pages in the store of a peer.
func (l *listPeers) pages(p *examinedServer) (set collection.PageSet) {
	l.t.Helper()
	sets, _, _, err := p.process.newPageSweeper().list(l.t.Context(), ring.FullArc(), node.Cursor{})
	if err != nil {
		l.t.Fatal(err)
	}
	for _, all := range sets {
		set.Prefix = all.Prefix
		for _, id := range all.IDs {
			key := binary.BigEndian.AppendUint64([]byte(all.Prefix), id)
			if r, _, _ := p.data.Records.GetAt(p.core.Placement().Of(key), key); r.Exists() {
				set.IDs = append(set.IDs, id)
			}
		}
	}
	return set
}

// The two sides of a partition merge after a sweep has found pages that only its own side has dropped.
func TestSweepStaysOnItsSide(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		l := startListPeers(t)
		loser, winner := l.peers[0], l.peers[1]
		partition := func(down bool) {
			memnet.Server(0).SetUplink(memnet.Link{Down: down})
			memnet.Server(0).SetDownlink(memnet.Link{Down: down})
			time.Sleep(20 * time.Second)
		}
		partition(true)
		for _, p := range l.peers { // the later election wins
			if err := p.core.Recover(t.Context(), ring.FullArc()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
		}
		l.update(loser, true, func(c *collection.Collection) { c.Cut(0, 50) })
		l.update(loser, false, func(c *collection.Collection) { c.Insert(0, l.elements) })
		time.Sleep(time.Millisecond)
		l.update(winner, true, func(c *collection.Collection) { c.Insert(c.Len(), l.elements[:1]) })

		// The sweep asks about the pages of the unfinished update after its last read.
		merge, merged := sync.OnceFunc(func() { partition(false) }), false
		set := l.pages(loser)
		_ = loser.process.newPageSweeper().sweepSet(t.Context(), &set, 0, cleanSet{}, func(node.Version) bool {
			merge()
			merged = true
			return false
		})
		if !merged {
			t.Fatal("the sweep has not asked")
		}
		whole, err := collection.Whole(l.ringOf(winner), l.key, l.must(winner, node.Op{Kind: node.OpGet}))
		if want := collection.Append(nil, slices.Repeat(l.elements[:1], 61)); err != nil || !bytes.Equal(whole.Value, want) {
			t.Errorf("got %d bytes, %v; want 61 elements", len(whole.Value), err)
		}
	})
}

// However a collection is removed from a peer-to-peer ring, its owner deletes the pages, and no client does.
func TestPeerFreesPages(t *testing.T) {
	for name, test := range map[string]struct {
		remove func(l *listPeers, c *rpc.Client) (node.Result, error)
		wait   time.Duration
	}{
		"delete": {wait: time.Millisecond, remove: func(l *listPeers, c *rpc.Client) (node.Result, error) {
			return c.Do(context.Background(), node.Op{Kind: node.OpDelete, Key: l.key})
		}},
		"expiry": {wait: maxQuietPause + minSweepPause, remove: func(l *listPeers, c *rpc.Client) (node.Result, error) {
			head := l.must(l.peers[0], node.Op{Kind: node.OpGet}).Value
			return c.Do(context.Background(), node.Op{Kind: node.OpPut, Key: l.key, Value: head, Form: node.List, TTL: time.Second})
		}},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			l := startListPeers(t)
			if r, err := test.remove(l, client(t, l.peers[0].cfg.Listen)); err != nil || r.Replaced != nil {
				t.Fatalf("got the error %v, and %d bytes to free", err, len(r.Replaced))
			}
			time.Sleep(test.wait)
			for _, p := range l.peers {
				if left := len(l.pages(p).IDs); left > 0 {
					t.Errorf("%s still has %d pages", p.cfg.Listen, left)
				}
			}
		})
	}
}
