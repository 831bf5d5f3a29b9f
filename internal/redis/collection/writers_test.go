package collection_test

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// world is a ring with clients of one collection, each of whose operations may come between any two of others. Some
// clients die half way, some answers are lost, and some writes arrive late.
type world struct {
	t     *testing.T
	rng   *rand.Rand
	form  node.Form
	sizes collection.Sizes
	bad   int // one of so many writes has no answer, and one of ten times as many operations is the client's last; 0: none

	pages    fakeRing
	heads    []head // all values that the key has had
	late     []func()
	cleanups []*collection.Cleanup // that have not started
	had      map[string]bool       // keys of pages that there were
	back     bool                  // a write that came late has brought back a page that was deleted
}

// head is a value of the key, and the elements that it stands for.
type head struct {
	node.Result
	items [][]byte
}

func (w *world) latest() head { return w.heads[len(w.heads)-1] }

// client does one command after the other.
type client struct {
	*world
	wait func(struct{}) bool // until it is the client's turn; false: there is none any more
}

var errDead = errors.New("the client has died")

// do carries out operations on pages, in any order.
func (c *client) do(ops []node.Op) []node.Answer {
	answers := make([]node.Answer, len(ops))
	for _, i := range c.rng.Perm(len(ops)) {
		key := string(ops[i].Key)
		answers[i] = c.one(ops[i].Reads(), func() node.Answer {
			there := c.pages.records[key].Found
			a := c.pages.one(ops[i])
			if _, page := collection.OfPage(ops[i].Key); !page {
				a.Result = c.latest().Result
				a.Result.Found, a.Result.Form = a.Result.Value != nil, c.form
			}
			if now := c.pages.records[key].Found; now && !there {
				c.back = c.back || c.had[key]
				c.had[key] = true
			}
			return a
		})
	}
	return answers
}

func (c *client) one(reads bool, do func() node.Answer) node.Answer {
	alive := c.wait(struct{}{}) && (c.bad == 0 || c.rng.IntN(10*c.bad) > 0)
	if alive && (c.bad == 0 || reads || c.rng.IntN(c.bad) > 0) {
		return do()
	}
	switch c.rng.IntN(3) {
	case 0:
		do()
	case 1:
		c.late = append(c.late, func() { do() })
	}
	if !alive {
		panic(errDead)
	}
	return node.Answer{Err: node.ErrUnknown}
}

// write gives the key another value, nil for none, if it still has the old one. Then it deletes pages of no use.
func (c *client) write(old *head, value []byte, items [][]byte) error {
	a := c.one(false, func() (a node.Answer) {
		if c.latest().Version != old.Version {
			a.Err = &node.ConditionError{Conflict: node.Changed}
			return a
		}
		version := node.Version{Time: uint64(len(c.heads)), Origin: 1}
		c.heads = append(c.heads, head{node.Result{Value: value, Version: version}, items})
		return a
	})
	was := node.Record{Value: old.Value, Form: c.form}
	if a.Err == nil && was.Frees(&node.Record{Value: value, Form: c.form}) {
		collection.Free([]byte(key), old.Value, c.do) //nolint:errcheck // what it leaves does no harm
	}
	return a.Err
}

func (c *client) open(h *head) *collection.Collection {
	all, ok := collection.Open(c.form, []byte(key), h.Value, c.do, c.sizes)
	if !ok {
		c.t.Fatal("the value is no collection")
	}
	return all
}

// compare checks what was seen of a head. Of one that is not the latest any more, that may be wrong in one case: if a
// page was deleted meanwhile, and came back.
func (c *client) compare(h *head, got, want [][]byte) {
	if c.form == node.Set || c.form == node.Hash {
		got, want = byName(c.form, got), byName(c.form, want)
	}
	if !slices.EqualFunc(got, want, bytes.Equal) && (!c.back || h.Version == c.latest().Version) {
		c.t.Fatalf("got %q, want %q", got, want)
	}
}

func byName(form node.Form, items [][]byte) [][]byte {
	width := 1
	if form == node.Hash {
		width = 2
	}
	elements := slices.Collect(slices.Chunk(items, width))
	slices.SortFunc(elements, func(a, b [][]byte) int { return bytes.Compare(a[0], b[0]) })
	return slices.Concat(elements...)
}

// failed checks that there is a reason for an error: pages are only missing if the head is not the latest any more.
func (c *client) failed(h *head, err error) {
	if stale := errors.Is(err, collection.ErrStale); stale && h.Version == c.latest().Version || !stale && !errors.Is(err, node.ErrUnreachable) {
		c.t.Fatal(err)
	}
}

// read reads all elements.
func (c *client) read() {
	h := c.latest()
	all := c.open(&h)
	items := all.All()
	if err := all.Err(); err != nil {
		c.failed(&h, err)
		return
	}
	c.compare(&h, items, h.items)
}

// tidy runs a pending cleanup, or else a sweep.
func (c *client) tidy() {
	if n := len(c.cleanups); n > 0 && c.rng.IntN(2) == 0 {
		i := c.rng.IntN(n)
		cleanup := c.cleanups[i]
		c.cleanups = slices.Delete(c.cleanups, i, i+1)
		cleanup.Run(c.do)
		return
	}
	c.pages.sweep(c.t, c.do, c.pages.do, false)
}

// change makes a change, as often as others are faster.
func (c *client) change() {
	do, remove := c.anything(), c.rng.IntN(60) == 0
	for again := false; !again || c.wait(struct{}{}); again = true {
		h := c.latest()
		if remove {
			c.write(&h, nil, nil) //nolint:errcheck // it is one of many
			return
		}
		now, want := c.open(&h), collection.Of(c.form, nil, slices.Clone(h.items), nil, collection.SizesFor(1<<30))
		seen, expected := do(now), do(want)
		var value []byte
		err := now.Err()
		if err == nil {
			if c.compare(&h, seen, expected); now.Len() > 0 {
				value, err = now.Value()
			}
		}
		if err != nil {
			c.failed(&h, err)
		} else if err = c.write(&h, value, want.All()); err == nil || errors.Is(err, node.ErrUnknown) {
			if err == nil && value != nil {
				if cleanup := now.Commit(c.do); cleanup != nil {
					c.cleanups = append(c.cleanups, cleanup)
				}
			}
			return
		}
		now.GiveUp(c.do)
	}
}

// anything returns some change, which returns what it has seen.
func (c *client) anything() func(all *collection.Collection) (seen [][]byte) {
	kind, place, count := c.rng.IntN(6), c.rng.Float64(), c.rng.IntN(12)
	if c.rng.IntN(10) == 0 {
		count = 300 // more than a head has room for
	}
	var names, items [][]byte
	for range count {
		name := number(c.rng, 600)
		names, items = append(names, name), append(items, name)
		switch c.form {
		case node.Hash:
			items = append(items, number(c.rng, 1000))
		case node.SortedSet:
			items = append(items, collection.AppendScore(nil, float64(c.rng.IntN(5))))
		}
	}
	return func(all *collection.Collection) (seen [][]byte) {
		from := int(place * float64(all.Len()+1))
		to := min(from+count, all.Len())
		switch {
		case c.form == node.List && kind < 3:
			all.Insert([]int{0, all.Len(), from}[kind], items)
		case c.form == node.List && kind == 3 && from < to:
			all.Replace(from, []byte("another"))
		case c.form == node.List && kind == 4:
			all.RemoveMatches(count, from%2 == 0, func(item []byte) bool { return item[len(item)-1]%4 == 0 })
		case c.form == node.List, c.form == node.SortedSet && kind == 5:
			seen = all.Slice(from, to)
			all.Cut(from, to)
		case kind < 3:
			all.Put(items)
		default:
			seen = slices.Concat(all.Find(names...)...)
			all.Remove(names...)
		}
		return seen
	}
}

// run lets some clients do so many operations together. The last of them are slow.
func (w *world) run(clients, operations int) {
	w.pages.records, w.heads, w.had = make(map[string]node.Result), make([]head, 1), make(map[string]bool)
	turns := make([]func() (struct{}, bool), clients)
	for range operations {
		i := min(w.rng.IntN(clients), w.rng.IntN(clients))
		if turns[i] == nil {
			do := (*client).change
			if i%3 == 2 {
				do = (*client).read
			} else if i == 3 {
				do = (*client).tidy
			}
			next, stop := iter.Pull(func(yield func(struct{}) bool) {
				defer func() {
					if err := recover(); err != nil && err != error(errDead) {
						panic(err)
					}
				}()
				for c := (&client{w, yield}); yield(struct{}{}); {
					do(c)
				}
			})
			defer stop()
			turns[i] = next
		}
		if _, alive := turns[i](); !alive {
			turns[i] = nil // another one takes its place
		}
		if n := len(w.late); n > 0 && w.rng.IntN(200) == 0 {
			i := w.rng.IntN(n)
			arrive := w.late[i]
			w.late = slices.Delete(w.late, i, i+1)
			arrive()
		}
	}
}

// TestSeveralClients: whatever a client sees is what the collection was at one moment, and a change is made whole and
// once, or not at all.
func TestSeveralClients(t *testing.T) {
	for seed := range testtier.Pick[uint64](2, 8) {
		for _, form := range []node.Form{node.List, node.Set, node.Hash, node.SortedSet} {
			t.Run(fmt.Sprint(form, " ", seed), func(t *testing.T) {
				collection.SeedIDs(t, seed)
				w := world{t: t, rng: rand.New(rand.NewPCG(seed, uint64(form))), form: form, sizes: collection.Sizes{Small: 100, Page: 64, Most: 4096, Read: 1 << 20}}
				if seed%2 == 1 {
					w.bad = 20
				}
				w.run(6, testtier.Pick(2000, 5000))
			})
		}
	}
}
