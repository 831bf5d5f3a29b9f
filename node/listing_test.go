package node_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// A listing is valid for a scan only if the replica has promised no newer ballot for the key range, and has lost no
// records.
func TestListKept(t *testing.T) {
	inCluster(t, 330, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(4, 1)
		keys := c.putMany(100)
		c.converge(time.Minute)
		c.copies(time.Minute, keys)
		list := func(p *process, arc ring.Arc) node.Listing {
			t.Helper()
			l, err := p.ListKept(c.t.Context(), arc, node.Cursor{}, 1000)
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		arc := c.views()[0].Arc()
		kept := 0
		for _, p := range procs {
			l := list(p, arc)
			if l.Deed.Filled.IsZero() {
				continue
			}
			if kept++; !l.Owned || l.Deed.Arc != arc || len(l.Deed.Group) != 3 || len(l.Entries) == 0 {
				t.Errorf("%s keeps %v as %+v", p.addr, arc, l)
			}
		}
		if kept != 3 {
			t.Errorf("%d processes keep %v, want 3", kept, arc)
		}

		// If a newer ballot is promised for a part of the key range, the listing's promise ends where that part ends.
		part := ring.Arc{After: arc.After, Through: arc.After.Add(ring.ID{0, 1})}
		newer := node.Ballot{Epoch: 1 << 62, Owner: procs[0].Nodes()[0].ID}
		if _, err := procs[0].Grant(c.t.Context(), node.Member{}, newer, []ring.Arc{part}); err != nil {
			t.Fatal(err)
		}
		if l := list(procs[0], arc); !l.Deed.Filled.IsZero() || l.Deed.Arc != part {
			t.Errorf("after a promise for %v: got %+v", part, l.Deed)
		}
		rest := ring.Arc{After: part.Through, Through: arc.Through}
		if l := list(procs[0], rest); l.Deed.Arc != rest {
			t.Errorf("behind that: got %+v", l.Deed)
		}
	})
}
