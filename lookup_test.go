package chord_test

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// successor returns the server of the first position at or after id.
func successor(servers []chord.Server, id ring.ID) (addr string) {
	var nearest ring.ID
	for _, s := range servers {
		for _, position := range s.Positions {
			if d := ring.Distance(id, position); addr == "" || d.Compare(nearest) < 0 {
				addr, nearest = s.Addr, d
			}
		}
	}
	return addr
}

// Dialed and embedded clients list the same servers, and look up the same owners. TestGoLookup in internal/e2e checks
// larger rings.
func TestServersAndLookup(t *testing.T) { memnet.Bubble(t, testServersAndLookup) }

func testServersAndLookup(t *testing.T) {
	ctx, addrs := t.Context(), []string{freeport.Take(t), freeport.Take(t), freeport.Take(t)}
	slices.Sort(addrs)
	zones, rings := []string{"east", "", "west"}, make([]*chord.Ring, len(addrs))
	concurrently(len(addrs), func(i int) {
		rings[i] = start(t, chord.Config{Listen: addrs[i], Join: addrs, Expect: len(addrs), Zone: zones[i]})
	})
	for name, c := range map[string]*chord.Client{"embedded": rings[0].Client, "dialed": dial(t, addrs[1])} {
		servers, err := c.Servers(ctx)
		if err != nil || len(servers) != len(addrs) {
			t.Fatalf("%s: got %+v, %v", name, servers, err)
		}
		for i := range 50 {
			l, err := c.Lookup(ctx, fmt.Sprint("key", i))
			if err != nil || l.Replicas[0] != l.Owner || !slices.Contains(l.Hops, l.Owner) || !slices.Equal(slices.Sorted(slices.Values(l.Replicas)), addrs) {
				t.Fatalf("%s: got %+v, %v", name, l, err)
			}
			if want := successor(servers, l.Position); l.Owner != want {
				t.Errorf("%s: got %+v, want the owner %s", name, l, want)
			}
		}
		total := 0.0
		for i, s := range servers {
			if total += s.Share; s.Addr != addrs[i] || s.Zone != zones[i] || s.Down {
				t.Errorf("%s: got %+v, want %s in the zone %q", name, s, addrs[i], zones[i])
			}
		}
		if math.Abs(total-1) > 1e-9 {
			t.Errorf("%s: the shares add up to %v", name, total)
		}
		if _, err := c.Lookup(ctx, ""); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("%s: an empty key: %v", name, err)
		}
	}
}

func TestLookupErrors(t *testing.T) { memnet.Bubble(t, testLookupErrors) }

func testLookupErrors(t *testing.T) {
	closed := dial(t, start(t, chord.Config{}).Addr())
	if _, err := closed.Lookup(t.Context(), "k"); err != nil {
		t.Fatal(err)
	}
	closed.Close()
	for want, c := range map[error]*chord.Client{chord.ErrClosed: closed, chord.ErrUnavailable: dial(t, freeport.Take(t))} {
		_, lookup := c.Lookup(t.Context(), "k")
		if _, servers := c.Servers(t.Context()); !errors.Is(lookup, want) || !errors.Is(servers, want) {
			t.Errorf("got %v and %v, want %v", lookup, servers, want)
		}
	}
}
