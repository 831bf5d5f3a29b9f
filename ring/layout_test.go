package ring

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// newServers returns n servers with provisional IDs and eight nodes each. The zones take turns.
func newServers(seed uint64, n, zones int) []Server {
	rng := rand.New(rand.NewPCG(seed, 0))
	servers := make([]Server, n)
	for i := range servers {
		servers[i] = Server{VNodes: 8, Zone: Zone(i % zones), Addr: fmt.Sprint("server-", i)}
		binary.BigEndian.PutUint64(servers[i].ID[:], rng.Uint64())
	}
	return servers
}

func nodesOf(servers []Server) (nodes []Ref) {
	for _, s := range servers {
		nodes = append(nodes, s.Refs()...)
	}
	slices.SortFunc(nodes, func(a, b Ref) int { return a.ID.Compare(b.ID) })
	return nodes
}

// Data directories store only the server ID, so the derivation of its nodes must never change.
func TestServerIDNode(t *testing.T) {
	id := ServerID{1, 2, 3, 15: 16}
	if got, want := id.Node(258), Hash(append(id[:], 0, 0, 1, 2)); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A Layout has its own replica placement, which must agree with the one that servers use.
func TestLayoutAgreesWithViews(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		replicas := 1 + rng.IntN(5)
		successors := max(1, replicas-1) + rng.IntN(16)
		servers := newServers(seed, 1+rng.IntN(40), 1)
		zones := 1 + rng.IntN(6)
		for i := range servers {
			servers[i].VNodes, servers[i].Zone = 1+rng.IntN(8), Zone(rng.IntN(zones))
		}
		nodes := nodesOf(servers)
		owned, stored := map[string]float64{}, map[string]float64{}
		for _, n := range nodes {
			state := NewState(n, successors)
			state.Ideal(nodes)
			view := state.View()
			owned[n.Addr] += view.Arc().Share()
			for _, r := range view.Group(replicas) {
				stored[r.Addr] += view.Arc().Share()
			}
		}
		first := rng.IntN(len(servers) + 1)
		l := NewLayout(replicas, successors, nodesOf(servers[:first]))
		for _, s := range servers[first:] {
			l.Add(s)
		}
		if len(l.Shares()) != len(servers) {
			t.Fatalf("seed %d: got %d shares, want %d", seed, len(l.Shares()), len(servers))
		}
		for _, s := range l.Shares() {
			if math.Abs(s.Owned-owned[s.Addr]) > 1e-9 || math.Abs(s.Stored-stored[s.Addr]) > 1e-9 {
				t.Fatalf("seed %d: got %+v, want it to own %v and store %v", seed, s, owned[s.Addr], stored[s.Addr])
			}
		}
	}
}

func TestChosenRingsAreEven(t *testing.T) {
	seeds := testtier.Pick[uint64](1, 5)
	if testtier.Long() {
		seeds = 300
	}
	rings := []struct{ servers, zones int }{{3, 1}, {3, 3}, {5, 1}, {5, 5}, {10, 1}, {10, 2}, {10, 5}}
	for _, c := range testtier.Pick(rings[1:3], rings) {
		for _, how := range []string{"founded", "joined"} {
			var worstOwned, worstStored float64
			var uneven uint64
			for seed := range seeds {
				l, servers := NewLayout(3, 16, nil), newServers(seed, c.servers, c.zones)
				if how == "founded" {
					servers = l.Found(servers)
				} else {
					for i, s := range servers {
						servers[i] = l.Join(s)
					}
				}
				owned, stored := NewLayout(3, 16, nodesOf(servers)).Imbalance()
				if owned > 1.3 || stored > 1.2 {
					uneven++
				}
				worstOwned, worstStored = max(worstOwned, owned), max(worstStored, stored)
			}
			t.Logf("%+v, %s: at most %.3f owned and %.3f stored in %d rings", c, how, worstOwned, worstStored, seeds)
			if uneven > seeds/100 { // with zones, about one ring in several hundred narrowly misses a bound
				t.Errorf("%+v, %s: in %d rings, a server owns over 1.3 or stores over 1.2 times the mean", c, how, uneven)
			}
		}
	}
}

func TestSharesFollowTheNumberOfNodes(t *testing.T) {
	servers := newServers(1, 6, 1)
	servers[5].VNodes = 16
	l := NewLayout(3, 16, nil)
	l.Found(servers)
	for _, s := range l.Shares() {
		if ratio := s.Owned / (float64(s.VNodes) / 56); ratio < 0.7 || ratio > 1.3 {
			t.Errorf("%+v owns %.2f times its fair share", s, ratio)
		}
	}
}

func TestFoundersAgree(t *testing.T) {
	servers := newServers(1, 5, 2)
	servers[4].ID[10] = 1 // entirely random, as an earlier release draws it
	want := NewLayout(3, 16, nil).Found(servers)
	for i, s := range want {
		if kept := s.ID == servers[i].ID; s.ID.Provisional() || s.ID.Seed() != servers[i].ID.Seed() || kept != (i == 4) {
			t.Errorf("server %d with ID %x got ID %x", i, servers[i].ID, s.ID)
		}
	}
	// Another founder lists the servers in another order, and two of them already have their final IDs.
	seen := slices.Clone(servers)
	seen[0], seen[3] = want[0], want[3]
	slices.Reverse(seen)
	got := NewLayout(3, 16, nil).Found(seen)
	if slices.Reverse(got); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestLateFounderFitsIn(t *testing.T) {
	servers := newServers(2, 5, 1)
	early := NewLayout(3, 16, nil).Found(servers[:4])
	l := NewLayout(3, 16, nil)
	got := l.Found(append(slices.Clone(early), servers[4]))
	if !slices.Equal(got[:4], early) {
		t.Errorf("the final IDs %v have become %v", early, got[:4])
	}
	if owned, stored := l.Imbalance(); len(l.Shares()) != 5 || owned > 1.3 || stored > 1.2 {
		t.Errorf("a server owns %.2f and stores %.2f times the mean: %+v", owned, stored, l.Shares())
	}
}

// The test counts steps instead of time. BenchmarkJoin shows how long a step takes.
func TestChoosingIsBounded(t *testing.T) {
	for _, c := range []struct {
		servers, vnodes, zones int
		found                  bool
		most                   int
	}{
		{1000, 8, 3, false, maxWork / 5},
		{10, 1024, 1, false, maxWork * 11 / 10},
		{1000, 8, 3, true, maxWork * 11 / 10},
	} {
		if c.most > maxWork && !testtier.Full() {
			continue
		}
		servers := newServers(1, c.servers, c.zones)
		for i := range servers {
			servers[i].VNodes = c.vnodes
		}
		l := NewLayout(3, 16, nil)
		if c.found {
			l.Found(servers)
		} else {
			l = NewLayout(3, 16, nodesOf(servers[1:]))
			l.Join(servers[0])
		}
		if l.work > c.most {
			t.Errorf("%+v: took %d steps", c, l.work)
		}
	}
}

// The search must not run all its rounds in the many small rings that cannot become even.
func TestFewNodesChooseQuickly(t *testing.T) {
	for seed := range uint64(5) {
		l := NewLayout(3, 16, nil)
		for i, s := range newServers(seed, 4, 1) {
			s.VNodes, l.work = 2, 0
			if l.Join(s); l.work > maxWork/50 {
				t.Errorf("seed %d: server %d took %d steps", seed, i, l.work)
			}
		}
	}
}

func BenchmarkJoin(b *testing.B) {
	for _, n := range []int{10, 1000} {
		b.Run(fmt.Sprint(n, "-servers"), func(b *testing.B) {
			servers := newServers(1, n, 1)
			nodes, work := nodesOf(servers[1:]), 0
			for b.Loop() {
				l := NewLayout(3, 16, nodes)
				l.Join(servers[0])
				work = l.work
			}
			b.ReportMetric(float64(work), "steps/op")
		})
	}
}
