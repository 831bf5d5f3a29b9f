package collection_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

func sourceOf(elements [][][]byte) collection.Source {
	return func(order func([][]byte) []byte, visit func([][]byte) error) error {
		sorted := slices.Clone(elements)
		if order != nil {
			slices.SortFunc(sorted, func(a, b [][]byte) int { return bytes.Compare(order(a), order(b)) })
		}
		for _, element := range sorted {
			if err := visit(element); err != nil {
				return err
			}
		}
		return nil
	}
}

func TestBuildMakesAnOrdinaryCollection(t *testing.T) {
	for _, form := range []node.Form{node.List, node.Set, node.SortedSet} {
		for _, n := range []int{1, 2, 9, 10, 300} {
			var elements [][][]byte
			var names [][]byte
			for i := range n {
				element := [][]byte{fmt.Appendf(nil, "%0*d", 1+(i+90)%97, i)} // the first one exceeds a page
				if form == node.SortedSet {
					element = append(element, collection.AppendScore(nil, float64(i)))
				}
				elements, names = append(elements, element), append(names, element[0])
			}
			f := &fakeRing{records: make(map[string]node.Result)}
			head, err := collection.Build(form, []byte(key), f.do, tiny, sourceOf(elements))
			if err != nil {
				t.Fatal(err)
			}
			f.one(node.Op{Kind: node.OpPut, Key: []byte(key), Value: head, Form: form})
			if err := collection.Verify(f.do, []byte(key), f.records[key]); err != nil {
				t.Fatalf("%v of %d: %v", form, n, err)
			}
			got := f.see(t, form, tiny)
			if want := slices.Concat(elements...); len(got) != len(want) || form != node.Set && !slices.EqualFunc(got, want, bytes.Equal) {
				t.Fatalf("%v of %d: got %q", form, n, got)
			}
			if form == node.List {
				continue
			}
			f.change(t, form, tiny, func(c *collection.Collection) { // finds each element in each tree by its key
				if removed := c.Remove(names...); removed != n {
					t.Errorf("%v of %d: removed %d", form, n, removed)
				}
			})
		}
	}
}

func TestBuildRejectsDuplicates(t *testing.T) {
	f := &fakeRing{records: make(map[string]node.Result)}
	twice := sourceOf([][][]byte{{[]byte("a")}, {[]byte("a")}})
	if _, err := collection.Build(node.Set, []byte(key), f.do, tiny, twice); !errors.Is(err, collection.ErrDuplicate) {
		t.Errorf("got %v", err)
	}
}

// Abandoned pages would keep a bounded database full for an hour.
func TestFailedBuildDeletesItsPages(t *testing.T) {
	const room = 20
	var elements [][][]byte
	for i := range 300 {
		elements = append(elements, [][]byte{fmt.Appendf(nil, "%050d", i)})
	}
	stored := make(map[string]bool)
	full := func(ops []node.Op) []node.Answer {
		answers := make([]node.Answer, len(ops))
		for i, op := range ops {
			switch {
			case op.Kind == node.OpDelete:
				delete(stored, string(op.Key))
			case len(stored) < room:
				stored[string(op.Key)] = true
			default:
				answers[i].Err = node.ErrStoreFull
			}
		}
		return answers
	}
	_, err := collection.Build(node.List, []byte(key), full, tiny, sourceOf(elements))
	if !errors.Is(err, node.ErrStoreFull) || len(stored) > 0 {
		t.Errorf("got %v and %d pages, want a full store and no pages", err, len(stored))
	}
}
