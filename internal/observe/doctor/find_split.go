package doctor

import (
	"fmt"
	"slices"
)

// split finds servers that reach each other, but whose virtual nodes do not form one ring. The sides of a network
// partition always form rings of their own, so each group is examined separately.
func split(x *exam) (all []Finding) {
	for _, group := range x.net.groups {
		nodes, share := map[string]Node{}, 0.0
		var servers []*Process
		for _, addr := range group {
			p := x.net.reporters[addr]
			if p == nil || !p.Ready {
				continue
			}
			servers = append(servers, p)
			for _, n := range p.Nodes {
				if n.Serving {
					nodes[n.ID], share = n, share+n.Share
				}
			}
		}
		rings, turns := followSuccessors(nodes)
		if turns < 2 {
			continue
		}
		f := Finding{
			What: fmt.Sprintf("the ring is split into %d rings", rings),
			Why:  "lookups of the same key can reach different servers, so requests can fail",
			Do:   []Step{{Text: "wait half a minute for the rings to merge; if they do not, check the network between the servers"}},
		}
		if share >= 1.01 { // shares follow the predecessors, which may still form one ring
			f.Why = fmt.Sprintf("the virtual nodes own %.0f%% of the keys in total, so keys have several competing owners and requests can fail", 100*share)
		}
		if rings == 1 {
			f.What = fmt.Sprintf("the ring's successor pointers go around the key space %d times", turns)
		}
		if slices.ContainsFunc(servers, func(p *Process) bool { return p.Links == nil }) {
			f.Do = []Step{{Text: "start any servers that are down, and upgrade the servers that run an older version, whose rings may never merge"}}
		}
		all = append(all, f)
	}
	return all
}

// followSuccessors counts the cycles that the first successors form, and how often those cycles pass position zero in
// total. Both numbers are 1 in an intact ring. They are also 1 during a join, because a node that no other node points
// to yet is not part of any cycle. The sum of the shares, in contrast, exceeds 100% at that moment.
func followSuccessors(nodes map[string]Node) (rings, turns int) {
	reachedFrom := map[string]string{}
	for start := range nodes {
		id := start
		for nodes[id].ID != "" && reachedFrom[id] == "" {
			reachedFrom[id] = start
			id = nodes[id].Successor.ID
		}
		if reachedFrom[id] != start {
			continue // the path has ended at an unknown node, or has joined an earlier path
		}
		rings++
		for at, closed := id, false; !closed; {
			next := nodes[at].Successor.ID
			if next <= at { // IDs are hexadecimal numbers of equal length
				turns++
			}
			at, closed = next, next == id
		}
	}
	return rings, turns
}
