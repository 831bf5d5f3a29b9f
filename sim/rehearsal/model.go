package rehearsal

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

// model is a Ring in the form that calculations need. Servers are identified by their index in Ring.Servers.
type model struct {
	*Ring
	seed    uint64
	members []ring.Server
	data    *distribution
	now     *placement // includes the servers that are down
	held    []amount   // what each server stores now
}

// newModel returns the model of a valid ring. It chooses IDs for the servers that have none.
func newModel(ctx context.Context, r *Ring, seed uint64) (*model, error) {
	m := &model{Ring: r, seed: seed, data: newDistribution(r.Data, r.Growth)}
	var nodes []ring.Ref
	for _, s := range r.Servers {
		member := ring.Server{VNodes: cmp.Or(s.VNodes, defaultVNodes), Zone: ring.ZoneOf(s.Zone), Addr: s.Addr}
		if s.ID != "" {
			member.ID, _ = parseServerID(s.ID)
			nodes = append(nodes, member.Refs()...)
		}
		m.members = append(m.members, member)
	}
	layout, random := ring.NewLayout(r.Replicas, r.Successors, nodes), sim.NewRand(seed, "missing IDs", 0)
	for i, s := range r.Servers {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if s.ID == "" {
			m.members[i] = join(layout, m.members[i], random)
		}
	}
	m.now = r.place(m.members, nil)
	m.held = m.now.held(m.data)
	return m, nil
}

// join adds a server to a layout the way a new chordd does: it draws a seed, and lets the layout choose the ID.
func join(layout *ring.Layout, s ring.Server, random *sim.Rand) ring.Server {
	binary.BigEndian.PutUint64(s.ID[:], random.Uint64())
	s.ID = s.ID.Seed()
	return layout.Join(s)
}

// down returns, for each server, whether it is down now.
func (m *model) down() []bool {
	down := make([]bool, len(m.Servers))
	for i, s := range m.Servers {
		down[i] = s.Down
	}
	return down
}

// placement is the assignment of key ranges to servers in a converged ring. Key range i ends at node i.
type placement struct {
	replicas, successors int

	servers int            // including those that are left out
	index   map[string]int // of each server, by address
	nodes   []ring.Ref     // in ring order
	sets    [][]int        // the replica set of each key range, with the owner first
}

// place returns the placement of a ring that consists of the servers, except those that are marked in without.
func (r *Ring) place(servers []ring.Server, without []bool) *placement {
	p := &placement{replicas: r.Replicas, successors: r.Successors, servers: len(servers), index: map[string]int{}}
	for i, s := range servers {
		if without == nil || !without[i] {
			p.index[s.Addr], p.nodes = i, append(p.nodes, s.Refs()...)
		}
	}
	slices.SortFunc(p.nodes, func(a, b ring.Ref) int { return a.ID.Compare(b.ID) })
	p.sets = make([][]int, len(p.nodes))
	view := make([]ring.Ref, 0, r.Successors+1)
	for i := range p.nodes {
		p.sets[i] = p.replicaSet(i, "", view)
	}
	return p
}

// replicaSet returns the replica set that key range i would have without the server at an address, which may be empty.
// It uses the memory of view.
func (p *placement) replicaSet(i int, without string, view []ring.Ref) []int {
	for k := 0; k < len(p.nodes) && len(view) <= p.successors; k++ {
		if n := p.nodes[(i+k)%len(p.nodes)]; n.Addr != without {
			view = append(view, n)
		}
	}
	if len(view) == 0 {
		return nil
	}
	set := make([]int, 0, p.replicas)
	for _, n := range (ring.View{Self: view[0], Succs: view[1:]}).Group(p.replicas) {
		set = append(set, p.index[n.Addr])
	}
	return set
}

func position(id ring.ID) uint64 { return binary.BigEndian.Uint64(id[:]) }

// bounds returns the ends of key range i.
func (p *placement) bounds(i int) (after, through uint64) {
	return position(p.nodes[(i+len(p.nodes)-1)%len(p.nodes)].ID), position(p.nodes[i].ID)
}

// rangeOf returns the number of the key range that contains an ID.
func (p *placement) rangeOf(id ring.ID) int {
	i, _ := slices.BinarySearchFunc(p.nodes, id, func(n ring.Ref, id ring.ID) int { return n.ID.Compare(id) })
	return i % len(p.nodes)
}

// setAt returns the replica set of the key range that contains an ID. It returns nil if the ring has no servers.
func (p *placement) setAt(id ring.ID) []int {
	if len(p.nodes) == 0 {
		return nil
	}
	return p.sets[p.rangeOf(id)]
}

// held returns the data that each server stores.
func (p *placement) held(d *distribution) []amount {
	held := make([]amount, p.servers)
	for i, set := range p.sets {
		a := d.between(p.bounds(i))
		for _, s := range set {
			held[s].add(a)
		}
	}
	return held
}

// majority returns the size of a quorum in a replica set of n servers.
func majority(n int) int { return n/2 + 1 }

// survivors returns the servers of a set that are not marked as failed.
func survivors(set []int, failed []bool) []int {
	return slices.DeleteFunc(slices.Clone(set), func(s int) bool { return failed[s] })
}
