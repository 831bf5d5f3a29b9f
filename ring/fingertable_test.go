package ring

import (
	"fmt"
	"math/big"
	"slices"
	"testing"
)

func hashedMembers(n int) []Ref {
	members := make([]Ref, n)
	for i := range members {
		addr := fmt.Sprintf("server-%d-of-%d", i, n)
		members[i] = Ref{ID: Hash([]byte(addr)), Addr: addr}
	}
	slices.SortFunc(members, func(a, b Ref) int { return a.ID.Compare(b.ID) })
	return members
}

func TestFingerTableEqualsDefinition(t *testing.T) {
	for _, c := range []struct{ nodes, successors, base int }{{1, 3, 2}, {2, 3, 2}, {4, 3, 2}, {32, 1, 2}, {32, 3, 2}, {60, 16, 2}, {60, 3, 8}} {
		members := hashedMembers(c.nodes)
		for _, self := range members {
			s := NewState(self, c.successors)
			s.SpaceFingers(c.base)
			s.Ideal(members)
			i := 1
			var before FingerRun
			for _, run := range FingerTable(s.View(), s.Fingers()) {
				source := FromFingers
				if run.Node == self {
					source = FromSelf
				} else if slices.Contains(s.View().Succs, run.Node) {
					source = FromSuccessors
				}
				if run.First != i || run.Node == before.Node || run.Source != source {
					t.Fatalf("%+v, node %v: run %+v follows %+v", c, self, run, before)
				}
				for before = run; i <= run.Last; i++ {
					sum := new(big.Int).Add(new(big.Int).SetBytes(self.ID[:]), new(big.Int).Lsh(big.NewInt(1), uint(i-1)))
					var start ID
					sum.SetBit(sum, 160, 0).FillBytes(start[:])
					want := members[max(0, slices.IndexFunc(members, func(m Ref) bool { return !m.ID.Less(start) }))]
					if got := FingerStart(self.ID, i); got != start || run.Node != want {
						t.Fatalf("%+v, node %v, row %d: got %v at %v, want %v at %v", c, self, i, run.Node, got, want, start)
					}
				}
			}
			if i != 161 || FingerStart(self.ID, i) != self.ID {
				t.Fatalf("%+v, node %v: the table ends before row %d, at %v", c, self, i, FingerStart(self.ID, i))
			}
		}
	}
}

// A node that has just joined has no fingers. Its table must not claim that it owns the rest of the ring.
func TestFingerTableWithMissingRows(t *testing.T) {
	at := func(b byte) Ref { return Ref{ID: ID{b}, Addr: "server"} }
	got := FingerTable(View{Self: at(0x10), Pred: at(0x80), Succs: []Ref{at(0x20)}}, nil)
	want := []FingerRun{{1, 157, at(0x20), FromSuccessors}, {158, 159, Ref{}, FromNowhere}, {160, 160, at(0x10), FromSelf}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestStepVia(t *testing.T) {
	members := hashedMembers(32)
	s := NewState(members[0], 3)
	s.Ideal(members)
	for _, target := range members[1:] {
		plain := s.Route(target.ID, nil)
		step := s.WithSources(plain)
		for _, n := range step.Nodes {
			want := ViaSuccessor
			if slices.Contains(s.Fingers(), n) {
				want = ViaFinger
			}
			if got := step.Via(n); got != want {
				t.Errorf("route to %v: %v is via %v, want %v", target, n, got, want)
			}
			if got := plain.Via(n); !plain.Covered && got != ViaUnknown { // as an older server responds
				t.Errorf("route to %v without sources: %v is via %v", target, n, got)
			}
		}
	}
}
