package collection_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// overwrite sets the fields in [from, to) of the hash at key, one update each. The number of fields does not change
// after the first call.
func (f *fakeRing) overwrite(t *testing.T, from, to int, value string) {
	t.Helper()
	for i := from; i < to; i++ {
		f.change(t, node.Hash, tiny, func(c *collection.Collection) { c.Put([][]byte{fmt.Appendf(nil, "%03d", i), []byte(value)}) })
	}
}

func (f *fakeRing) head() node.Result {
	r := f.records[key]
	r.Form = node.Hash
	return r
}

// withForms makes the fake return the data type of the collection's key.
func (f *fakeRing) withForms(ops []node.Op) []node.Answer {
	answers := f.do(ops)
	for i, op := range ops {
		if string(op.Key) == key {
			answers[i].Result.Form = node.Hash
		}
	}
	return answers
}

// Whichever page is missing or has another version, even one with the same number of elements, a read either reports
// the corruption or does not need that page.
func TestMixedPagesAreDetected(t *testing.T) {
	collection.SeedIDs(t, 1)
	f := &fakeRing{records: make(map[string]node.Result)}
	f.overwrite(t, 0, 100, "old")
	old := maps.Clone(f.records)
	f.overwrite(t, 0, 100, "new")
	want := collection.Append(nil, f.see(t, node.Hash, tiny))
	if err := collection.Verify(f.withForms, []byte(key), f.head()); err != nil {
		t.Fatalf("the intact collection: %v", err)
	}
	detected := 0
	for page, now := range maps.Clone(f.records) {
		if page == key {
			continue
		}
		for _, instead := range []node.Result{old[page], {}} {
			f.records[page] = instead
			got, err := collection.Whole(f.withForms, []byte(key), f.head())
			verified := collection.Verify(f.withForms, []byte(key), f.head())
			switch {
			case errors.Is(err, node.ErrCorrupt) && errors.Is(verified, node.ErrCorrupt):
				detected++
			case err != nil || verified != nil || !bytes.Equal(got.Value, want):
				t.Errorf("with page %q replaced by %q: read %.40q, %v; verified: %v", page, instead.Value, got.Value, err, verified)
			}
		}
		f.records[page] = now
	}
	if detected < 10 {
		t.Errorf("only %d replacements mattered", detected)
	}
}

// A lost page is reported even if the head is newer at every attempt.
func TestLostPageOfABusyCollection(t *testing.T) {
	f := &fakeRing{records: make(map[string]node.Result)}
	f.overwrite(t, 0, 100, "old")
	maps.DeleteFunc(f.records, func(k string, _ node.Result) bool { return k != key })
	reads := 0
	busy := func(ops []node.Op) []node.Answer {
		if string(ops[0].Key) == key {
			if reads++; reads > 100 {
				t.Fatal("the read does not end")
			}
			f.one(node.Op{Kind: node.OpPut, Key: []byte(key), Value: f.records[key].Value})
		}
		return f.withForms(ops)
	}
	if _, err := collection.Whole(busy, []byte(key), f.head()); !errors.Is(err, node.ErrCorrupt) {
		t.Errorf("Whole: got %v, want %v", err, node.ErrCorrupt)
	}
	if err := collection.Verify(busy, []byte(key), f.head()); !errors.Is(err, node.ErrCorrupt) {
		t.Errorf("Verify: got %v, want %v", err, node.ErrCorrupt)
	}
}

// An earlier release changes pages and increments the head's generation, but leaves the checksums as they are.
func TestChecksumsOfEarlierWritersAreIgnored(t *testing.T) {
	f := &fakeRing{records: make(map[string]node.Result)}
	f.overwrite(t, 0, 100, "old")
	for k, r := range f.records {
		if k == key {
			r.Value[1+node.PagedID]++ // the generation is below 127, so it has one byte
		}
		r.Value = bytes.ReplaceAll(r.Value, []byte("\x03old"), []byte("\x03new"))
		f.records[k] = r
	}
	for i := range 3 { // also after updates, which write the head's checksums again
		if items := f.see(t, node.Hash, tiny); len(items) != 200 || slices.ContainsFunc(items, func(b []byte) bool { return string(b) == "old" }) {
			t.Fatalf("got %q", items)
		}
		f.overwrite(t, i, i+1, "NEW")
	}
}

func TestRollBack(t *testing.T) {
	f := &fakeRing{records: make(map[string]node.Result)}
	f.overwrite(t, 0, 100, "old")
	earlier, want := &fakeRing{records: maps.Clone(f.records)}, f.see(t, node.Hash, tiny)
	f.overwrite(t, 0, 150, "new")
	maps.DeleteFunc(f.records, func(k string, _ node.Result) bool { return k != key })
	torn := f.head()
	for _, useless := range []*fakeRing{{}, {records: maps.Clone(f.records)}} {
		if err := collection.RollBack(f.withForms, useless.withForms, []byte(key), torn, tiny); err == nil || f.head().Version != torn.Version {
			t.Errorf("rolled back to a missing or corrupt collection: %v", err)
		}
	}
	if err := collection.RollBack(f.withForms, earlier.withForms, []byte(key), torn, tiny); err != nil {
		t.Fatal(err)
	}
	if got := f.see(t, node.Hash, tiny); !slices.EqualFunc(got, want, bytes.Equal) {
		t.Errorf("got %q, want %q", got, want)
	}
}

type upgraded bool

func (u upgraded) Complete() bool { return bool(u) }

// Pages are next to their head, whatever the key is. Until all servers are upgraded, the earlier format is written.
func TestPagesAreNextToTheirHead(t *testing.T) {
	var items [][]byte
	for i := range 200 {
		items = append(items, fmt.Append(nil, "element ", i))
	}
	for name, fits := range map[string]bool{
		"plain": true, "{tag}x": true, "a{b": true,
		"report:{}": false, "}": false, "a}b{": false, strings.Repeat("k", 600): false, "{" + strings.Repeat("t", 600) + "}x": false,
	} {
		for _, complete := range []bool{false, true} {
			collection.SeedIDs(t, 1)
			f := &fakeRing{records: make(map[string]node.Result)}
			sizes := collection.Sizes{Small: 100, Page: 64, Most: 4096, Read: 1 << 20, Upgrade: upgraded(complete)}
			head, err := collection.Of(node.List, []byte(name), slices.Clone(items), f.do, sizes).Value()
			if err != nil || len(f.records) == 0 {
				t.Fatalf("%.20q: %d pages, %v", name, len(f.records), err)
			}
			near := fits || complete
			for page := range f.records {
				a, b := ring.BySlot.Of([]byte(name)), ring.BySlot.Of([]byte(page))
				if got := [3]byte(a[:]) == [3]byte(b[:]); got != near {
					t.Fatalf("%.20q, upgraded %v: a page is next to the head: %v, want %v", name, complete, got, near)
				}
			}
			if got := collection.Scattered(&node.Record{Key: []byte(name), Value: head, Form: node.List}); got == near {
				t.Errorf("%.20q, upgraded %v: Scattered = %v", name, complete, got)
			}
			if c, ok := collection.Open(node.List, []byte(name), head, f.do, tiny); !ok || !slices.EqualFunc(c.All(), items, bytes.Equal) {
				t.Errorf("%.20q, upgraded %v: the list cannot be read", name, complete)
			}
		}
	}
}
