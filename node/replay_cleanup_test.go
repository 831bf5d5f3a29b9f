package node_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/redis/collection"
	redisprogram "github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// trimAway gives both sides the same list, and trims that of the other side. It returns the cleanup without running it.
func (f *fork) trimAway() *collection.Cleanup {
	cleanups := make(chan *collection.Cleanup, 1)
	f.fill(f.away, "rpush {tag}key #-"+strings.Repeat("x", 50))
	f.share(func(node.Record) bool { return true }, f.stores()...)
	cfg := redisprogram.Config{Sizes: &forkSizes, Cleanup: func(c *collection.Cleanup) { cleanups <- c }}
	f.away.SetRunner(redisprogram.NewRunner(cfg).Run, nil)
	f.redis(f.away, "ltrim {tag}key 0 49")
	return <-cleanups
}

// The two sides merge between an update and its cleanup, so the server's operations now reach the ring.
func TestCleanupStaysOnItsSide(t *testing.T) {
	inFork(t, true, func(f *fork) {
		cleanup := f.trimAway()
		cleanup.Run(func(ops []node.Op) []node.Answer { return f.ring.DoBatch(f.t.Context(), ops) })
		if got := f.redis(f.ring, "lrange {tag}key 0 -1"); !strings.HasPrefix(got, "*100\r\n") {
			f.t.Errorf("got %.20q, want 100 elements", got)
		}
		if f.away.store.Stats().Tombstones == 0 {
			f.t.Error("the cleanup has deleted no page on its own side")
		}
	})
}

// The two sides merge between the deletion of a collection and that of its pages.
func TestFreeStaysOnItsSide(t *testing.T) {
	key := []byte("{tag}key")
	for name, remove := range map[string]func(f *fork) node.Result{
		"program": func(f *fork) node.Result { f.redis(f.away, "del {tag}key"); return node.Result{} },
		"delete":  func(f *fork) node.Result { return f.do(f.away, node.Op{Kind: node.OpDelete, Key: key}) },
		"put":     func(f *fork) node.Result { return f.do(f.away, node.Op{Kind: node.OpPut, Key: key}) },
	} {
		t.Run(name, func(t *testing.T) {
			inFork(t, true, func(f *fork) {
				f.fill(f.away, "rpush {tag}key #-"+strings.Repeat("x", 50))
				f.share(func(node.Record) bool { return true }, f.stores()...)
				frees := make(chan func() error, 2)
				byOwner := func(_, head []byte, pages func([]node.Op) []node.Answer) {
					head = bytes.Clone(head)
					frees <- func() error { return collection.Free(key, head, pages) }
				}
				byWriter := func(_, head []byte) {
					byOwner(key, head, func(ops []node.Op) []node.Answer { return f.ring.DoBatch(f.t.Context(), ops) })
				}
				f.away.Internal(contract.InModule{}).SetForcedHooks(forced.Hooks{FreePages: byOwner})
				f.away.SetRunner(redisprogram.NewRunner(redisprogram.Config{Sizes: &forkSizes, Free: byWriter}).Run, nil)
				if r := remove(f); r.Replaced != nil {
					byWriter(key, r.Replaced)
				}
				synctest.Wait()
				if len(frees) != 1 {
					f.t.Fatalf("the pages are freed %d times", len(frees))
				}
				if err := (<-frees)(); err != nil {
					f.t.Fatal(err)
				}
				if got := f.redis(f.ring, "lrange {tag}key 0 -1"); !strings.HasPrefix(got, "*100\r\n") {
					f.t.Errorf("got %.20q, want 100 elements", got)
				}
				if f.away.store.Stats().Tombstones < 2 {
					f.t.Error("no page was deleted on the collection's own side")
				}
			})
		})
	}
}

// A rename deletes the old key, but the collection keeps its pages.
func TestRenameFreesNothing(t *testing.T) {
	inFork(t, true, func(f *fork) {
		f.away.Internal(contract.InModule{}).SetForcedHooks(forced.Hooks{FreePages: func(key, _ []byte, _ func([]node.Op) []node.Answer) {
			f.t.Errorf("the owner frees the pages of %s", key)
		}})
		f.away.SetRunner(redisprogram.NewRunner(redisprogram.Config{Sizes: &forkSizes, Free: func(_, _ []byte) {}}).Run, nil)
		f.fill(f.away, "rpush {tag}key #-"+strings.Repeat("x", 50))
		f.redis(f.away, "rename {tag}key {tag}other")
	})
}

// A server that owns a collection again cannot know which history it has received.
func TestCleanupEndsWithOwnership(t *testing.T) {
	inFork(t, true, func(f *fork) {
		cleanup := f.trimAway()
		var joined []*process
		for f.do(f.away, node.Op{Kind: node.OpGet, Key: []byte("{tag}key")}).Owner.Addr == f.away.addr {
			p := f.start(8)
			p.SetPlacement(ring.BySlot)
			if err := p.Join(f.t.Context(), []string{f.away.addr}); err != nil {
				f.t.Fatal(err)
			}
			joined = append(joined, p)
			time.Sleep(20 * time.Second)
		}
		for _, p := range joined {
			if err := p.Leave(f.t.Context()); err != nil {
				f.t.Fatal(err)
			}
		}
		time.Sleep(20 * time.Second)
		f.redis(f.away, "llen {tag}key")
		cleanup.Run(func(ops []node.Op) []node.Answer { return f.away.DoBatch(f.t.Context(), ops) })
		if n := f.away.store.Stats().Tombstones; n > 0 {
			f.t.Errorf("the cleanup has deleted %d pages", n)
		}
	})
}
