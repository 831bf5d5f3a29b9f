package collection_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// narrow lets a command read only a fraction of the collections below at once.
var narrow = collection.Sizes{Small: 100, Page: 128, Most: 4096, Read: 12 << 10}

// wide can read the same collections whole.
var wide = collection.Sizes{Small: 100, Page: 128, Most: 4096, Read: 1 << 30}

// longStep returns a random long operation, which returns what it has seen.
func longStep(rng *rand.Rand, form node.Form) func(c *collection.Collection) int {
	kind, reverse, a, b := rng.IntN(3), rng.IntN(2) == 0, rng.Float64(), rng.Float64()
	digit, limit := byte('0'+rng.IntN(10)), []int{1, 50, 1 << 30}[rng.IntN(3)]
	match := func(item []byte) bool { return item[len(item)-1] == digit }
	return func(c *collection.Collection) (seen int) {
		n := float64(c.Len())
		switch {
		case form == node.SortedSet && kind == 0: // all but a few
			c.Cut(int(a*n/40), int(n-b*n/40))
		case form == node.SortedSet:
			from := int(a * n)
			c.Cut(from, from+int(b*(n-float64(from))/float64(30*kind-29)))
		case kind == 0:
			c.Each(int(a*n), reverse, func(index int, item []byte) bool {
				seen = 31*seen + index + int(item[len(item)-1])
				return true
			})
		default:
			return c.RemoveMatches(limit, reverse, match)
		}
		return c.Len() + seen
	}
}

// Long operations on a collection that is several times the read limit have the same effect as on one in memory. That
// also holds if an update combines several, takes some back, or is abandoned, and if answers are lost.
func TestLongOperations(t *testing.T) {
	for seed := range testtier.Pick[uint64](2, 12) {
		for _, form := range []node.Form{node.List, node.SortedSet} {
			t.Run(fmt.Sprint(form, " ", seed), func(t *testing.T) {
				collection.SeedIDs(t, seed)
				rng := rand.New(rand.NewPCG(seed, uint64(form)))
				f := &fakeRing{records: make(map[string]node.Result)}
				if seed%2 == 1 {
					f.lossy = rand.New(rand.NewPCG(seed, 7))
				}
				want := collection.Of(form, nil, nil, nil, collection.SizesFor(1<<30))
				for round := range testtier.Pick(2, 6) {
					for want.Len() < 1200 {
						refill(t, rng, f, form, want)
					}
					steps := []func(*collection.Collection) int{longStep(rng, form), longStep(rng, form), longStep(rng, form)}
					expected := []int{steps[0](want), steps[2](want)}
					abandoned, _ := collection.Open(form, []byte(key), f.records[key].Value, f.do, narrow)
					steps[1](abandoned)
					f.change(t, form, narrow, func(c *collection.Collection) {
						got := []int{steps[0](c)}
						before := c.Clone()
						steps[1](c)
						*c = *before
						if got = append(got, steps[2](c)); c.Err() == nil && !slices.Equal(got, expected) {
							t.Fatalf("round %d: got %v, want %v", round, got, expected)
						}
					})
					f.arrive(rng)
					f.compare(t, form, want)
				}
			})
		}
	}
}

func refill(t *testing.T, rng *rand.Rand, f *fakeRing, form node.Form, want *collection.Collection) {
	var items [][]byte
	for range 400 {
		if items = append(items, fmt.Appendf(nil, "%16d", rng.IntN(1e9))); form == node.SortedSet {
			items = append(items, collection.AppendScore(nil, float64(rng.IntN(50))))
		}
	}
	add := func(c *collection.Collection) {
		if form == node.List {
			c.Insert(c.Len(), items)
		} else {
			c.Put(items)
		}
	}
	add(want)
	f.change(t, form, wide, add)
}

// compare sweeps, and then checks the elements and the index by name.
func (f *fakeRing) compare(t *testing.T, form node.Form, want *collection.Collection) {
	t.Helper()
	if head := f.records[key]; head.Found {
		head.Form = form
		f.records[key] = head
	}
	f.sweep(t, f.do, f.do, true)
	if got := f.see(t, form, wide); !slices.EqualFunc(got, want.All(), bytes.Equal) {
		t.Fatalf("got %d items, which differ from the %d expected", len(got), len(want.All()))
	}
	if form == node.SortedSet {
		c, _ := collection.Open(form, []byte(key), f.records[key].Value, f.do, wide)
		index, _ := c.Scan(0, 1<<30)
		if !slices.EqualFunc(byName(node.Hash, index), byName(node.Hash, want.All()), bytes.Equal) {
			t.Fatalf("the index has %d items, which differ from the %d expected; %v", len(index), len(want.All()), c.Err())
		}
	}
}

// Removing nearly everything reads the inner pages and what remains, and few other leaves.
func TestCutDoesNotReadWhatItRemoves(t *testing.T) {
	sizes := collection.SizesFor(1 << 20)
	for _, form := range []node.Form{node.List, node.SortedSet} {
		var items [][]byte
		for i := range 4000 {
			if items = append(items, fmt.Appendf(nil, "%500d", i)); form == node.SortedSet {
				items = append(items, collection.AppendScore(nil, float64(i)))
			}
		}
		f := &fakeRing{records: make(map[string]node.Result)}
		head, err := collection.Of(form, []byte(key), items, f.do, sizes).Value()
		if err != nil {
			t.Fatal(err)
		}
		c, _ := collection.Open(form, []byte(key), head, f.do, sizes)
		f.ops = 0
		if c.Cut(10, 3990); c.Err() != nil || c.Len() != 20 || f.ops > 20 {
			t.Errorf("%v: read %d of %d pages, %d elements remain, %v", form, f.ops, len(f.records), c.Len(), c.Err())
		}
	}
}

// A page that a long operation has written early may change again in the same update. Neither version may take the
// other's place, or that of the page that the current head refers to.
func TestPagesWrittenEarly(t *testing.T) {
	remove := func(c *collection.Collection, digit byte) {
		c.RemoveMatches(1<<30, false, func(item []byte) bool { return item[len(item)-1] == digit })
	}
	for name, update := range map[string]func(c *collection.Collection) (commit bool){
		"modified again": func(c *collection.Collection) bool {
			remove(c, '1')
			c.Replace(3, []byte("another"))
			return true
		},
		"written again and abandoned": func(c *collection.Collection) bool {
			remove(c, '1')
			remove(c, '2')
			return false
		},
		"modified again and abandoned": func(c *collection.Collection) bool {
			remove(c, '1')
			for i := 0; i < 200; i += 5 {
				c.Replace(i, []byte("another"))
			}
			if _, err := c.Value(); err != nil {
				t.Error(err)
			}
			return false
		},
		"new and taken back": func(c *collection.Collection) bool {
			c.Insert(0, slices.Repeat([][]byte{[]byte("a long element 1"), []byte("a long element 2")}, 10))
			before := c.Clone()
			remove(c, '1')
			*c = *before
			return true
		},
	} {
		t.Run(name, func(t *testing.T) {
			collection.SeedIDs(t, 1)
			f := &fakeRing{records: make(map[string]node.Result)}
			want := collection.Of(node.List, nil, nil, nil, collection.SizesFor(1<<30))
			both := func(sizes collection.Sizes, do func(c *collection.Collection)) {
				do(want)
				f.change(t, node.List, sizes, do)
			}
			both(wide, func(c *collection.Collection) { c.Insert(0, slices.Repeat([][]byte{make([]byte, 16)}, 1000)) })
			both(wide, func(c *collection.Collection) { // gives each page a spare
				for i := range c.Len() {
					c.Replace(i, fmt.Appendf(nil, "%16d", i))
				}
			})
			c, _ := collection.Open(node.List, []byte(key), f.records[key].Value, f.do, narrow)
			if update(c) {
				update(want)
				head, err := c.Value()
				if err != nil {
					t.Fatal(err)
				}
				f.one(node.Op{Kind: node.OpPut, Key: []byte(key), Value: head})
			}
			// The next update writes the head's pages to their keys, and its first attempt is lost.
			lost := false
			c, _ = collection.Open(node.List, []byte(key), f.records[key].Value, func(ops []node.Op) []node.Answer {
				if !lost && !ops[0].Reads() {
					lost = true
					return slices.Repeat([]node.Answer{{Err: node.ErrUnknown}}, len(ops))
				}
				return f.do(ops)
			}, narrow)
			more := slices.Repeat([][]byte{make([]byte, 16)}, 40)
			c.Insert(c.Len(), more)
			want.Insert(want.Len(), more)
			head, err := c.Value()
			if err != nil || !lost {
				t.Fatalf("got %v; pages were written: %t", err, lost)
			}
			f.one(node.Op{Kind: node.OpPut, Key: []byte(key), Value: head})
			f.compare(t, node.List, want)
		})
	}
}
