package ring

import (
	"cmp"
	"math"
	"slices"
)

// Every product of floating-point numbers in this file is rounded by a conversion before it is added. Without that, the
// compiler may fuse the two operations on some processors, and founders could compute different IDs.

const (
	// A round rates roundSize candidates by the keys that the servers would own, which is cheap. It then rates the best
	// of them (the shortlist) also by the data that the servers would store.
	roundSize, shortlist = 1000, 250

	// These scales weigh the two ratings against each other. A relative deviation of ownedScale in owned keys costs as
	// much as a relative deviation of storedScale in stored data. Stored data varies less, because it is the sum of more
	// key ranges.
	ownedScale, storedScale = 0.3, 0.12
	// A ring is even if no server exceeds these multiples of its fair share.
	evenOwned, evenStored = 1.18, 1.10

	// Two additional costs keep the ring easy to balance for servers that join later. One penalizes a server whose nodes
	// are close to each other, and the other penalizes key ranges of unequal size.
	clusterWeight, rangeWeight = 3, 1.0 / 16
)

// idSearch is the search for one server's ID. The server is the last one in the layout, and has no tokens yet.
type idSearch struct {
	*Layout
	seed     ServerID
	own      []token // the nodes of the candidate that is being rated
	replicas int     // the size of a replica set when rating stored data
	fair     []fairLoad

	drawn int // candidates so far
	best  rating
	even  bool // the ring is even with the best candidate

	// Scratch space.
	ratings []rating
	trial   []load
	merged  []token
	lost    []int64 // by server; zero between candidates
	losers  []int32
}

// fairLoad is the load that a server has in a perfectly even ring.
type fairLoad struct{ owned, stored float64 }

// rating is a candidate and its cost. Lower is better.
type rating struct {
	number int
	cost   float64
}

func newIDSearch(l *Layout, s Server) *idSearch {
	c := &idSearch{Layout: l, seed: s.ID, own: slices.Repeat([]token{l.enroll(s)}, s.VNodes), best: rating{1, math.Inf(1)}}
	c.lost = make([]int64, len(l.servers))
	c.fair = make([]fairLoad, len(l.servers))
	// If the ring is so small that every server stores every key, all candidates would get the same rating. Rating with a
	// smaller replica set shows how well the servers' nodes are interleaved.
	c.replicas = max(1, min(l.replicas, len(l.servers)-1))
	perNode := l.storedPerNode(c.replicas)
	total := float64(len(l.tokens) + s.VNodes)
	for i, s := range l.servers {
		nodes := float64(s.vnodes)
		c.fair[i] = fairLoad{owned: whole * nodes / total, stored: whole * min(1, nodes*perNode[s.zone])}
	}
	l.work += len(l.servers)
	return c
}

// storedPerNode returns, for each zone, the fraction of all keys that one of its nodes should store. Zones share the
// replicas in proportion to their nodes, as far as the rule that spreads a key's replicas over the zones allows.
func (l *Layout) storedPerNode(replicas int) []float64 {
	nodes := make([]float64, len(l.zones))
	for _, s := range l.servers {
		nodes[s.zone] += float64(s.vnodes)
	}
	fewest, most := float64(replicas/len(nodes)), float64((replicas+len(nodes)-1)/len(nodes))
	ofZone := func(rate, nodes float64) float64 { return min(max(float64(rate*nodes), fewest), most) }
	low, high := 0.0, most
	for range 32 { // bisect for the rate at which the zones together store all replicas
		rate, sum := (low+high)/2, 0.0
		for _, n := range nodes {
			sum += ofZone(rate, n)
		}
		if sum < float64(replicas) {
			low = rate
		} else {
			high = rate
		}
		l.work += len(nodes) / 4
	}
	for i, n := range nodes {
		nodes[i] = ofZone(high, n) / n
	}
	return nodes
}

// round rates further candidates, and stops early when the layout's work reaches limit.
func (c *idSearch) round(limit int) {
	c.ratings = c.ratings[:0]
	for half := (c.work + limit) / 2; len(c.ratings) < roundSize && c.work <= half; {
		c.drawn++
		c.locate(c.own, c.seed.candidate(c.drawn))
		c.ratings = append(c.ratings, rating{c.drawn, c.ownedCost()})
	}
	slices.SortFunc(c.ratings, func(a, b rating) int { return cmp.Or(cmp.Compare(a.cost, b.cost), a.number-b.number) })
	for _, r := range c.ratings[:min(shortlist, len(c.ratings))] {
		if r.cost >= c.best.cost { // storedCost can only add to it
			return
		}
		c.locate(c.own, c.seed.candidate(r.number))
		cost, even := c.storedCost()
		r.cost += cost
		if r.cost < c.best.cost {
			c.best, c.even = r, even
		}
		if c.work >= limit {
			return
		}
	}
}

// ownedCost rates the key ranges that c.own would take over. It leaves out the cost that all candidates have in common,
// so that its time does not depend on the number of servers.
func (c *idSearch) ownedCost() (cost float64) {
	var owned int64
	var gaps, ranges float64 // sums of squares, which are smallest if the parts are equal
	c.losers = c.losers[:0]
	for i, p := range c.own {
		taken := between(before(c.own, i), p.at)
		gaps += square(taken)
		if len(c.tokens) > 0 {
			at := seek(c.tokens, p.at)
			next := c.tokens[at%len(c.tokens)]
			taken = min(taken, between(before(c.tokens, at), p.at))
			left := between(p.at, next.at)
			ranges += square(taken) + square(left) - square(taken+left)
			if c.lost[next.server] == 0 {
				c.losers = append(c.losers, next.server)
			}
			c.lost[next.server] += taken
		}
		owned += taken
	}
	for _, i := range c.losers {
		had, fair := c.loads[i].owned, c.fair[i].owned
		cost += penalty(had-c.lost[i], fair, ownedScale) - penalty(had, fair, ownedScale)
		c.lost[i] = 0
	}
	own, all := float64(len(c.own)), float64(len(c.tokens)+len(c.own))
	cost += penalty(owned, c.fair[len(c.fair)-1].owned, ownedScale)
	return cost + float64(clusterWeight*gaps*own) + float64(rangeWeight*ranges*all*all)
}

// storedCost rates the data that all servers would store with c.own in the ring, and reports whether that ring is even.
func (c *idSearch) storedCost() (cost float64, even bool) {
	c.trial = append(c.trial[:0], c.loads...)
	c.merged = c.insert(c.trial, c.merged, c.own, c.replicas)
	even = true
	for i, t := range c.trial {
		fair := c.fair[i]
		cost += penalty(t.stored, fair.stored, storedScale)
		even = even && float64(t.owned) <= evenOwned*fair.owned && float64(t.stored) <= evenStored*fair.stored
	}
	c.work += len(c.trial)
	return cost, even
}

// penalty is the cost of a share that differs from the fair one. An excess costs more than a shortfall, because the
// busiest server limits the ring.
func penalty(share int64, fair, scale float64) float64 {
	x := (float64(share)/fair - 1) / scale
	squared := float64(x * x)
	if x > 0 {
		return squared + float64(4*squared*squared)
	}
	return squared
}

// square returns the square of a key range's fraction of the ring.
func square(size int64) float64 {
	f := float64(size) / whole
	return float64(f * f)
}
