package chunk_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// spread puts a large set.
func spread(t *testing.T, f *fakeRing, key string, elements int) (head node.Op) {
	t.Helper()
	var items [][]byte
	for i := range elements {
		items = append(items, fmt.Appendf(nil, "element %d", i))
	}
	op, err := chunk.Spread(t.Context(), f, node.Op{Kind: node.OpPut, Key: []byte(key), Value: collection.Append(nil, items), Form: node.Set})
	if err != nil || !collection.Large(op.Value) {
		t.Fatalf("%d bytes, %v", len(op.Value), err)
	}
	return op
}

func put(t *testing.T, f *fakeRing, op node.Op) {
	t.Helper()
	if _, err := f.Do(t.Context(), op); err != nil {
		t.Fatal(err)
	}
}

// The pages of a key without a usable hash tag get a substitute tag, unless the server is too old to read them.
func TestSpreadUsesSubstituteTag(t *testing.T) {
	for _, upgraded := range []bool{false, true} {
		f := newRing(128 << 10)
		f.hello.Programs = upgraded
		op := spread(t, f, "no}tag", 10_000)
		if scattered := collection.Scattered(&node.Record{Key: op.Key, Form: op.Form, Value: op.Value}); scattered == upgraded {
			t.Errorf("upgraded: %t, scattered: %t", upgraded, scattered)
		}
	}
}

// Collect deletes the pages of collections whose heads are gone, or never came, and no others.
func TestCollectPages(t *testing.T) {
	f := newRing(128 << 10)
	f.clock = uint64(time.Now().Add(-time.Hour).UnixMilli()) << 16
	put(t, f, spread(t, f, "kept", 10_000))
	needed := f.own()
	spread(t, f, "never there", 10_000)
	spread(t, f, "kept", 10_000)
	put(t, f, spread(t, f, "replaced", 10_000))
	put(t, f, node.Op{Kind: node.OpPut, Key: []byte("replaced"), Value: []byte("plain")})
	collect(t, f, 2*time.Hour, 0)
	var keys []string
	for _, l := range collect(t, f, time.Minute, 3) {
		keys = append(keys, string(l.Key))
	}
	if slices.Sort(keys); !slices.Equal(keys, []string{"kept", "never there", "replaced"}) {
		t.Errorf("got leftovers of %q", keys)
	}
	if got := f.own(); !slices.Equal(got, needed) {
		t.Errorf("%d pages are left, want %d", len(got), len(needed))
	}
}

// The pages of a renamed collection still name the old key. Neither a search for leftovers nor the expiry of the old
// key deletes them while the collection exists.
func TestRenamedPagesStay(t *testing.T) {
	f := newRing(128 << 10)
	f.clock = uint64(time.Now().Add(-time.Hour).UnixMilli()) << 16
	old, renamed := []byte("{t}old"), []byte("{t}new")
	do := func(ops []node.Op) []node.Answer { return rpc.DoAll(t.Context(), f.Do, ops) }
	c, _ := collection.Open(node.Set, old, spread(t, f, string(old), 10_000).Value, do, collection.SizesFor(128<<10))
	c.Rename(renamed, do)
	head, err := c.Value()
	if err != nil {
		t.Fatal(err)
	}
	put(t, f, node.Op{Kind: node.OpPut, Key: renamed, Value: head, Form: node.Set})
	pages := len(f.own())
	id, _ := c.ID()
	collect(t, f, time.Minute, 0)
	if err := chunk.FreeExpired(t.Context(), f, old, id); err != nil || len(f.own()) != pages {
		t.Fatalf("%d of %d pages are left, %v", len(f.own()), pages, err)
	}
	put(t, f, node.Op{Kind: node.OpDelete, Key: renamed})
	if err := chunk.FreeExpired(t.Context(), f, renamed, id); err != nil || len(f.own()) > 0 {
		t.Errorf("%d pages of the deleted collection are left, %v", len(f.own()), err)
	}
}

// Who puts something else in the place of a large collection frees its pages.
func TestReplaceFreesPages(t *testing.T) {
	f := newRing(128 << 10)
	put(t, f, spread(t, f, "k", 10_000))
	upload(t, f, "k", pseudo(1000, 1))
	if _, err := chunk.Do(t.Context(), f, node.Op{Kind: node.OpDelete, Key: []byte("k")}); err != nil {
		t.Fatal(err)
	}
	if left := f.own(); len(left) > 0 {
		t.Errorf("%d blocks and pages are left", len(left))
	}
}

// restless is a ring in which a set changes before each page of it that is read, so many times.
type restless struct {
	*fakeRing
	set     []byte
	mu      sync.Mutex
	changes int
	had     []string // what the set had, before and after each change
	random  *rand.Rand
}

// note adds what the set has.
func (r *restless) note() {
	now, _ := collection.Whole(r.ask, r.set, r.get())
	r.had = append(r.had, string(now.Value))
}

func (r *restless) ask(ops []node.Op) []node.Answer {
	return rpc.DoAll(context.Background(), r.fakeRing.Do, ops)
}

func (r *restless) get() node.Result {
	return r.ask([]node.Op{{Kind: node.OpGet, Key: r.set}})[0].Result
}

func (r *restless) Do(ctx context.Context, op node.Op) (node.Result, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, page := collection.OfPage(op.Key); page && r.changes > 0 {
		r.changes--
		c, _ := collection.Open(node.Set, r.set, r.get().Value, r.ask, collection.SizesFor(r.hello.MaxValueBytes))
		for range 10 {
			c.Put([][]byte{fmt.Appendf(nil, "other %d", r.random.IntN(5000))})
		}
		value, err := c.Value()
		if err != nil {
			return node.Result{}, err
		}
		r.ask([]node.Op{{Kind: node.OpPut, Key: r.set, Value: value, Form: node.Set}})
		r.note()
	}
	return r.fakeRing.Do(ctx, op)
}

// A set that changes while it is read comes as it was at one moment. One that never rests can be read still: all that
// was there the whole time is in it, once.
func TestWholeOfWhatChanges(t *testing.T) {
	for _, changes := range []int{3, 1 << 30} {
		f := newRing(64 << 10)
		put(t, f, spread(t, f, "set", 5000))
		r := &restless{fakeRing: f, set: []byte("set"), changes: changes, random: rand.New(rand.NewPCG(1, 1))}
		r.note()
		whole, err := chunk.Whole(t.Context(), r, r.set, r.get())
		if err != nil {
			t.Fatal(err)
		}
		if r.changes == 0 && !slices.Contains(r.had, string(whole.Value)) {
			t.Errorf("%d bytes, which the set never had", len(whole.Value))
		}
		items, _ := collection.Parse(whole.Value)
		found := make(map[string]bool)
		for _, item := range items {
			found[string(item)] = true
		}
		for i := range 5000 {
			if name := fmt.Sprintf("element %d", i); !found[name] {
				t.Fatalf("%s is missing of %d", name, len(items))
			}
		}
		if len(items) != len(found) {
			t.Errorf("%d elements, of which %d differ", len(items), len(found))
		}
	}
}
