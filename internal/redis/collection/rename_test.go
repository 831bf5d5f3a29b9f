package collection_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// mover renames and modifies one hash, a step at a time.
type mover struct {
	hashStore
	rng     *rand.Rand
	at      string   // the key that holds the head
	opened  []func() // updates that have read a head
	written []func() // updates that have written their pages
}

func newMover(t *testing.T, seed uint64) *mover {
	m := &mover{hashStore: newHashStore(t), rng: rand.New(rand.NewPCG(seed, 0)), at: key}
	m.prepare(300, valueOf(0))(true)
	return m
}

// open starts an update that moves the head to another key of the same tag, or leaves it in place.
func (m *mover) open(to string) {
	from, old := m.at, m.records[m.at]
	c, _ := collection.Open(node.Hash, []byte(from), old.Value, m.do, bulk)
	if !c.Rename([]byte(to), m.do) {
		m.t.Fatal("the collection cannot be renamed")
	}
	m.opened = append(m.opened, func() {
		for range m.rng.IntN(3) {
			c.Put([][]byte{number(m.rng, 300), []byte(valueOf(m.rng.IntN(9)))})
		}
		head, err := c.Value()
		if err != nil {
			if !errors.Is(err, collection.ErrStale) || m.records[from].Version == old.Version {
				m.t.Fatal(err)
			}
			return
		}
		m.written = append(m.written, func() {
			if m.records[from].Version == old.Version {
				delete(m.records, from)
				m.one(node.Op{Kind: node.OpPut, Key: []byte(to), Value: head, Form: node.Hash})
				m.at = to
			}
		})
	})
}

// next runs a random one of the pending steps.
func (m *mover) next(pending *[]func()) {
	if len(*pending) > 0 {
		i := m.rng.IntN(len(*pending))
		do := (*pending)[i]
		*pending = slices.Delete(*pending, i, i+1)
		do()
	}
}

// busy is a Ring that lets the updates advance before each call.
func (m *mover) busy(ops []node.Op) []node.Answer {
	for m.rng.IntN(6) > 0 {
		switch m.rng.IntN(3) {
		case 0:
			if len(m.opened) < 2 {
				m.open([]string{key, "{" + key + "}b", "{" + key + "}c"}[m.rng.IntN(3)])
			}
		case 1:
			m.next(&m.opened)
		default:
			m.next(&m.written)
		}
	}
	return m.do(ops)
}

func (m *mover) anyPage() []byte {
	return []byte(slices.Sorted(maps.Keys(m.records))[0])
}

// No sweep deletes a live page while renames succeed, fail, overlap and return to earlier keys. After the collection
// is deleted, a sweep deletes all pages, whichever key they name.
func TestSweepDuringRenames(t *testing.T) {
	for seed := range testtier.Pick[uint64](4, 16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newMover(t, seed)
			for range 60 {
				m.sweep(t, m.busy, m.do, false)
				if err := collection.Verify(m.do, []byte(m.at), m.records[m.at]); err != nil {
					t.Fatal(err)
				}
				if m.at != key && collection.CheckDelete(m.busy, m.anyPage()) == nil {
					t.Fatal("an earlier release may delete the pages")
				}
			}
			delete(m.records, m.at)
			if err := collection.CheckDelete(m.do, m.anyPage()); err != nil {
				t.Errorf("an earlier release may not delete the pages of the deleted collection: %v", err)
			}
			if m.sweep(t, m.do, m.do, false); len(m.records) > 0 {
				t.Errorf("%d pages are left", len(m.records))
			}
		})
	}
}

// A sweep still finds the garbage of a live collection after a rename.
func TestSweepAfterRename(t *testing.T) {
	m := newMover(t, 1)
	m.open("{" + key + "}b")
	m.next(&m.opened)
	m.next(&m.written)
	before := len(m.records)
	c, _ := collection.Open(node.Hash, []byte(m.at), m.records[m.at].Value, m.do, bulk)
	for i := range 300 {
		c.Put([][]byte{fmt.Append(nil, i), []byte(valueOf(1))})
	}
	if _, err := c.Value(); err != nil || len(m.records) == before {
		t.Fatalf("the update wrote no pages: %v", err)
	}
	if m.sweep(t, m.do, m.do, true); len(m.records) != before {
		t.Errorf("got %d records, want %d", len(m.records), before)
	}
}
