package dash

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// mapRing is a chunk.Ring that ignores conditions.
type mapRing struct {
	mu      sync.Mutex
	records map[string]node.Result
}

func (m *mapRing) Hello(context.Context) (rpc.Hello, error) {
	return rpc.Hello{MaxValueBytes: 1 << 20}, nil
}

func (m *mapRing) Do(_ context.Context, op node.Op) (node.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if op.Kind == node.OpPut {
		m.records[string(op.Key)] = node.Result{Found: true, Value: op.Value, Size: len(op.Value), Form: op.Form}
	}
	r := m.records[string(op.Key)]
	if op.Bare {
		r.Value = nil
	}
	return r, nil
}

// The size of a large collection includes its pages, even if reading them would exceed the request's limit.
func TestSizeOfCollection(t *testing.T) {
	for _, c := range []struct {
		elements int
		percent  int64 // by which the size may be wrong
	}{{3, 0}, {5000, 0}, {2 * measureBytes / 100, 1}} {
		ctx, ring, key := t.Context(), &mapRing{records: map[string]node.Result{}}, []byte("list")
		items := make([][]byte, c.elements)
		for i := range items {
			items[i] = fmt.Appendf(nil, "%100d", i)
		}
		value := collection.Append(nil, items)
		put, err := chunk.Spread(ctx, ring, node.Op{Kind: node.OpPut, Key: key, Form: node.List, Value: value})
		if err != nil {
			t.Fatal(err)
		}
		_, _ = ring.Do(ctx, put) // never fails
		want := int64(len(value))
		if e := elementsOf(put.Form, put.Value); e.Count != c.elements {
			t.Errorf("got %d elements, want %d", e.Count, c.elements)
		}
		for _, bare := range []bool{false, true} {
			r, _ := ring.Do(ctx, node.Op{Kind: node.OpGet, Key: key, Bare: bare})
			if got := (&measurer{Ring: ring}).size(ctx, key, r); max(got-want, want-got) > want*c.percent/100 {
				t.Errorf("%d elements, bare %v: got size %d, want %d", c.elements, bare, got, want)
			}
		}
	}
}
