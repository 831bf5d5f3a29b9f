package doctor

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// settling is how long a link must have been broken before it is reported. A short outage, or the moment before a
	// bridge is found, is not worth a finding.
	settling = 2 * time.Second
	// stopping replaces settling if the peer seems to have stopped. A server that shuts down closes its port before it
	// makes its last calls, and for some seconds it looks like a server that accepts no connections.
	stopping = 10 * time.Second
	// returning is how long the other servers may take to notice that a server has been restarted.
	returning = 5 * time.Second
)

// A fault says that one running server cannot connect to another.
type fault struct {
	from, to string
	via      string // the server that bridges the link; empty if none does
	oneWay   bool   // calls in the opposite direction are known to arrive
	since    Time
	settled  bool
}

// network is what the servers' reports, taken together, say about the connections between them. The collector's own
// connections are not part of it, so the diagnosis is the same wherever the reports were collected.
type network struct {
	reporters map[string]*Process // by address: the servers that responded to the last request for their status
	running   map[string]bool     // the reporters, and the servers that a reporter still hears from
	stopped   map[string]bool     // the servers that have announced their shutdown, or whose machine refuses connections
	hanging   map[string]bool     // the servers that accept connections, but do not respond
	faults    []fault             // sorted
	groups    [][]string          // the running servers, divided into groups that cannot reach each other; largest first
}

func newNetwork(servers []Process) network {
	n := network{reporters: map[string]*Process{}, running: map[string]bool{}, stopped: map[string]bool{}, hanging: map[string]bool{}}
	for i, p := range servers {
		switch {
		case p.State == Alive && p.Seen > 0 && p.Error == "":
			n.reporters[p.Addr], n.running[p.Addr] = &servers[i], true
		case p.Absent || p.State == Stopped || p.State == Left:
			n.stopped[p.Addr] = true
		case p.Hangs:
			n.hanging[p.Addr] = true
		}
	}
	for _, p := range n.reporters {
		for _, l := range p.Links {
			if l.Running() {
				n.running[l.Peer] = true
			}
		}
	}
	n.findFaults()
	n.findGroups()
	return n
}

// findFaults merges the two ends' reports about each link.
func (n *network) findFaults() {
	merged := map[[2]string]fault{}
	for _, addr := range slices.Sorted(maps.Keys(n.reporters)) {
		p := n.reporters[addr]
		for _, l := range p.Links {
			f, ok := n.faultOf(p, l)
			if !ok {
				continue
			}
			if other, both := merged[[2]string{f.from, f.to}]; both {
				f.via, f.since = cmp.Or(other.via, f.via), min(other.since, f.since)
				f.oneWay, f.settled = other.oneWay || f.oneWay, other.settled || f.settled
			}
			merged[[2]string{f.from, f.to}] = f
		}
	}
	n.faults = slices.SortedFunc(maps.Values(merged), func(a, b fault) int {
		return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to))
	})
	// The links of one partition fail at slightly different times. They count together as soon as the first has settled,
	// or else the partition would be reported as a few broken links at first.
	severed := slices.ContainsFunc(n.faults, func(f fault) bool { return f.via == "" && f.settled })
	n.faults = slices.DeleteFunc(n.faults, func(f fault) bool { return !f.settled && (f.via != "" || !severed) })
}

// faultOf interprets a link that p has reported. It returns false if the peer's absence explains the link's state.
func (n *network) faultOf(p *Process, l Link) (fault, bool) {
	peer := n.reporters[l.Peer]
	switch {
	case !n.running[l.Peer]:
		return fault{}, false
	case n.hanging[l.Peer]:
		return fault{}, false // a paused server that resumes calls its peers before they know that it responds again
	case peer != nil && p.Seen.Sub(peer.Started) < returning:
		return fault{}, false
	case peer != nil && !l.Running() && p.Seen < peer.Since:
		return fault{}, false // p reported before the peer returned
	}
	wait := settling
	if peer == nil && n.stopped[l.Peer] {
		wait = stopping
	}
	f := fault{from: p.Addr, to: l.Peer, since: l.Since, settled: p.Seen.Sub(l.Since) >= wait}
	switch l.State {
	case Bridged:
		f.via = l.Via
	case Down:
		f.oneWay = l.Calling
	case Refused:
		f.from, f.to, f.oneWay = f.to, f.from, true
	default:
		return fault{}, false // a state of a later version
	}
	return f, true
}

// findGroups divides the running servers. A server examines only the links that it uses, so in a large ring most links
// across a partition are not reported. Servers that are known to talk to each other are therefore grouped first. Only
// then are groups merged for lack of a fault between them.
func (n *network) findGroups() {
	severed := map[[2]string]bool{}
	joined := partition{}
	for _, f := range n.faults {
		if f.via == "" {
			severed[[2]string{f.from, f.to}], severed[[2]string{f.to, f.from}] = true, true
		}
	}
	for _, p := range n.reporters {
		for _, node := range p.Nodes {
			if next := node.Successor.Addr; n.running[next] && !severed[[2]string{p.Addr, next}] {
				joined.join(p.Addr, next)
			}
		}
	}
	pieces := joined.sets(slices.Sorted(maps.Keys(n.running)))
	silent := func(addrs []string) bool {
		return !slices.ContainsFunc(addrs, func(addr string) bool { return n.reporters[addr] != nil })
	}
	for _, piece := range pieces {
		fits := slices.IndexFunc(n.groups, func(group []string) bool {
			// Nothing is known about the links between servers that have not reported. If the reporters form a ring, such
			// servers count as separate faults. If no two reporters reach each other, they count as the healthy rest.
			if len(pieces[0]) > 1 && silent(piece) && silent(group) {
				return false
			}
			return !slices.ContainsFunc(group, func(a string) bool {
				return slices.ContainsFunc(piece, func(b string) bool { return severed[[2]string{a, b}] })
			})
		})
		if fits < 0 {
			n.groups = append(n.groups, piece)
			continue
		}
		n.groups[fits] = append(n.groups[fits], piece...)
		slices.Sort(n.groups[fits])
	}
	slices.SortStableFunc(n.groups, longerFirst)
}

// groupOf returns the index of a server's group, or -1 if the server is not known to be running.
func (n *network) groupOf(addr string) int {
	return slices.IndexFunc(n.groups, func(group []string) bool {
		_, found := slices.BinarySearch(group, addr)
		return found
	})
}

// isolated returns the servers that are cut off from all others, provided that some other servers do reach each other.
// Otherwise there is no reason to blame one server rather than another.
func (n *network) isolated() (addrs []string) {
	for _, group := range n.groups {
		if len(group) == 1 && len(n.groups[0]) > 1 {
			addrs = append(addrs, group[0])
		}
	}
	return addrs
}

// partition is a union-find structure of addresses. An address that is not a key represents its set.
type partition map[string]string

func (p partition) find(a string) string {
	parent, ok := p[a]
	if !ok {
		return a
	}
	p[a] = p.find(parent)
	return p[a]
}

func (p partition) join(a, b string) {
	if a, b = p.find(a), p.find(b); a != b {
		p[a] = b
	}
}

// sets divides addrs, keeping their order within each set. The largest set comes first.
func (p partition) sets(addrs []string) (sets [][]string) {
	index := map[string]int{}
	for _, addr := range addrs {
		root := p.find(addr)
		if _, ok := index[root]; !ok {
			index[root] = len(sets)
			sets = append(sets, nil)
		}
		sets[index[root]] = append(sets[index[root]], addr)
	}
	slices.SortStableFunc(sets, longerFirst)
	return sets
}

func longerFirst(a, b []string) int { return len(b) - len(a) }
