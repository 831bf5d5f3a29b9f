package ring

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// Layout models how a converged ring divides the keys among its servers. It also chooses IDs for new servers that keep
// the division even; see [Layout.Join] and [Layout.Found]. It assumes that keys are spread uniformly, which holds under
// every [Placement] unless many keys share a hash tag. A Layout is not safe for concurrent use.
type Layout struct {
	replicas, successors int

	tokens  []token // sorted by position; copy-on-write
	servers []member
	loads   []load // of each server
	zones   []Zone // distinct

	group []token // scratch space for replicaSet
	work  int     // steps done so far; see maxWork
}

// member is a server in a Layout.
type member struct {
	addr   string
	zone   int // index in Layout.zones
	vnodes int
}

// token is a node in a Layout.
type token struct {
	at           uint64 // the identifier's leading bits, which is all the precision that shares need
	server, zone int32  // indexes in Layout.servers and Layout.zones
}

// load holds the fractions of all keys that a server owns and stores, in units of 1/whole. They are integers so that a
// sum does not depend on the order of its terms.
type load struct{ owned, stored int64 }

const whole = 1 << 60

// Share is one server's part of a ring.
type Share struct {
	Addr   string
	Zone   Zone
	VNodes int
	Owned  float64 // fraction of all keys that the server owns
	Stored float64 // fraction of all keys of which the server holds a replica
}

// NewLayout returns the layout of the ring that consists of the given nodes, which must be distinct and may be in any
// order. Nodes with the same address belong to one server. The first two arguments are the size of a replica set and
// the length of a successor list, and must be at least 1.
func NewLayout(replicas, successors int, nodes []Ref) *Layout {
	l := &Layout{replicas: replicas, successors: successors}
	byAddr := map[string]token{}
	for _, n := range nodes {
		p, known := byAddr[n.Addr]
		if !known {
			p = l.enroll(Server{Addr: n.Addr, Zone: n.Zone})
			byAddr[n.Addr] = p
		}
		p.at = position(n.ID)
		l.tokens = append(l.tokens, p)
		l.servers[p.server].vnodes++
	}
	slices.SortStableFunc(l.tokens, compareTokens)
	for i := range l.tokens {
		l.credit(l.loads, l.tokens, i, replicas, +1)
	}
	return l
}

// Add adds a server whose ID has already been chosen.
func (l *Layout) Add(s Server) { l.place(s, l.enroll(s)) }

// Shares returns the share of each server, in the order in which the layout was given the servers.
func (l *Layout) Shares() []Share {
	shares := make([]Share, len(l.servers))
	for i, s := range l.servers {
		shares[i] = Share{
			Addr: s.addr, Zone: l.zones[s.zone], VNodes: s.vnodes,
			Owned: float64(l.loads[i].owned) / whole, Stored: float64(l.loads[i].stored) / whole,
		}
	}
	return shares
}

// Imbalance returns the largest owned share and the largest stored share, each as a multiple of the mean. Servers are
// compared per node, so a server with twice as many nodes is expected to have twice the share.
func (l *Layout) Imbalance() (owned, stored float64) {
	shares, replicas := l.Shares(), 0.0
	for _, s := range shares {
		replicas += s.Stored
	}
	for _, s := range shares {
		fair := float64(s.VNodes) / float64(len(l.tokens))
		owned, stored = max(owned, s.Owned/fair), max(stored, s.Stored/replicas/fair)
	}
	return owned, stored
}

// enroll registers a server that has no tokens yet, and returns a template for its tokens.
func (l *Layout) enroll(s Server) token {
	zone := slices.Index(l.zones, s.Zone)
	if zone < 0 {
		zone = len(l.zones)
		l.zones = append(l.zones, s.Zone)
	}
	l.servers = append(l.servers, member{s.Addr, zone, s.VNodes})
	l.loads = append(l.loads, load{})
	return token{server: int32(len(l.servers) - 1), zone: int32(zone)}
}

// place inserts the tokens of an enrolled server.
func (l *Layout) place(s Server, template token) {
	own := slices.Repeat([]token{template}, s.VNodes)
	l.locate(own, s.ID)
	l.tokens = l.insert(l.loads, nil, own, l.replicas)
}

// locate sets the positions of tokens to those of a server's nodes, in ascending order.
func (l *Layout) locate(tokens []token, id ServerID) {
	for i := range tokens {
		tokens[i].at = position(id.Node(i))
	}
	slices.SortFunc(tokens, compareTokens)
	l.work += hashWork * len(tokens)
}

// insert returns the layout's tokens merged with the added ones, which must be sorted, and updates loads to match. The
// result reuses the memory of buffer. l.tokens does not change.
func (l *Layout) insert(loads []load, buffer, added []token, replicas int) []token {
	n := len(l.tokens)
	next := make([]int, len(added)) // for each added token, the index of the old token that follows it, or n
	merged, from := slices.Grow(buffer[:0], n+len(added)), 0
	for i, p := range added {
		next[i] = seek(l.tokens, p.at)
		merged = append(merged, l.tokens[from:next[i]]...)
		merged = append(merged, p)
		from = next[i]
	}
	merged = append(merged, l.tokens[from:]...)
	l.work += len(merged) / 8

	if n <= len(added)*l.successors || replicas != l.replicas { // if most tokens are affected, starting over is faster
		clear(loads)
		for i := range merged {
			l.credit(loads, merged, i, replicas, +1)
		}
		return merged
	}
	// An added token shortens the key range of the next token, and may enter the replica sets of the tokens before it.
	done := next[len(next)-1] - n
	for k, end := range next {
		l.credit(loads, merged, end+k, replicas, +1)
		for i := max(done+1, end-l.successors); i <= end; i++ {
			old := (i + n) % n
			earlier, _ := slices.BinarySearch(next, old+1)
			l.credit(loads, l.tokens, old, replicas, -1)
			l.credit(loads, merged, old+earlier, replicas, +1)
		}
		done = end
	}
	return merged
}

// credit adds the key range of tokens[i], multiplied by sign, to the loads of its owner and its replicas.
func (l *Layout) credit(loads []load, tokens []token, i, replicas int, sign int64) {
	size := sign * between(before(tokens, i), tokens[i].at)
	loads[tokens[i].server].owned += size
	for _, p := range l.replicaSet(tokens, i, replicas) {
		loads[p.server].stored += size
	}
}

// replicaSet is [View.Group] for the key range of tokens[i], without allocations or string comparisons. The result is
// valid until the next call.
func (l *Layout) replicaSet(tokens []token, i, replicas int) []token {
	group, reach := l.group[:0], min(l.successors+1, len(tokens))
	for each, had := 1, -1; len(group) > had; each++ { // this round allows `each` servers per zone
		had = len(group)
		full := min(replicas, len(l.servers), each*len(l.zones))
		for k, at := 0, i; k < reach && len(group) < full; k++ {
			p, inZone := tokens[at], 0
			for _, member := range group {
				if member.server == p.server {
					inZone = each
				} else if member.zone == p.zone {
					inZone++
				}
			}
			if inZone < each {
				group = append(group, p)
			}
			at++
			if at == len(tokens) {
				at = 0
			}
			l.work += 1 + len(group)/4
		}
	}
	l.group = group
	return group
}

func position(id ID) uint64 { return binary.BigEndian.Uint64(id[:8]) }

func compareTokens(a, b token) int { return cmp.Compare(a.at, b.at) }

// seek returns the index of the first token at or after a position, or len(tokens).
func seek(tokens []token, at uint64) int {
	low, high := 0, len(tokens)
	for low < high { // twice as fast as slices.BinarySearchFunc, in the innermost loop of Join
		if middle := (low + high) / 2; tokens[middle].at < at {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low
}

// before returns the position of the token that precedes index i on the ring.
func before(tokens []token, i int) uint64 {
	if i == 0 {
		i = len(tokens)
	}
	return tokens[i-1].at
}

// between returns the size of the key range between two positions, in units of 1/whole. As in an [Arc], equal ends
// stand for the whole ring.
func between(after, through uint64) int64 { return int64((through-after-1)>>4) + 1 }
