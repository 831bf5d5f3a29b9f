package ring

import (
	"bytes"
	"cmp"
	"slices"
)

const (
	// The search rates candidates in rounds. It stops as soon as the ring is evenly balanced, but runs at least minRounds
	// and at most maxRounds.
	//
	// In two cases an even balance is often impossible, so the limit is largeRingRounds instead. The first case is a
	// large ring, because each node of the new server takes keys from only one other server. The second case is a server
	// with at most fewNodes nodes.
	minRounds, largeRingRounds, maxRounds = 2, 4, 60
	fewNodes                              = 3

	// maxWork bounds the steps of a search, whatever the size of the ring. Counting steps instead of time keeps the
	// result reproducible. A step takes about 12 ns, and deriving and placing one node counts as hashWork steps.
	maxWork  = 30_000_000
	hashWork = 20
)

// Join chooses an ID for a new server, adds the server to the layout, and returns the server with that ID. The ID is
// one of the candidates that have the same seed as s.ID: the one that brings the owned and stored shares of all servers
// closest to their fair shares. The result depends only on the layout and on s.
func (l *Layout) Join(s Server) Server { return l.join(s, maxWork) }

func (l *Layout) join(s Server, work int) Server {
	limit := l.work + work
	search := newIDSearch(l, s)
	rounds := maxRounds
	if len(l.servers) > 2*s.VNodes || s.VNodes <= fewNodes {
		rounds = largeRingRounds
	}
	for round := 0; round < rounds && l.work < limit; round++ {
		if round >= minRounds && search.even {
			break
		}
		search.round(limit)
	}
	s.ID = s.ID.candidate(search.best.number)
	l.place(s, search.own[0])
	return s
}

// Found adds servers that start a ring together, and returns them in the same order with their final IDs. It replaces
// only provisional IDs, and takes at most twice as long as the slowest Join.
//
// The result does not depend on the order of the servers. It also stays the same if some of the servers already have
// the IDs from that result. Each founder can therefore call Found on its own, before or after the others.
func (l *Layout) Found(servers []Server) []Server {
	again := *l
	again.servers = slices.Clone(l.servers)
	again.loads = slices.Clone(l.loads)
	again.zones = slices.Clone(l.zones)
	planned := l.plan(servers, ServerID.seeded)
	for i, s := range servers {
		if !s.ID.Provisional() && s.ID != planned[i].ID { // s chose its ID with a different set of founders
			again.work = l.work
			*l = again
			return l.plan(servers, ServerID.Provisional)
		}
	}
	return planned
}

// plan first adds the servers whose IDs are fixed. It then chooses IDs for the servers for which free returns true, one
// server at a time.
func (l *Layout) plan(servers []Server, free func(ServerID) bool) []Server {
	order := make([]int, len(servers))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return bytes.Compare(servers[a].ID[:], servers[b].ID[:]) })
	var waiting []int
	turn := make([]int, len(servers))
	inZone := map[Zone]int{}
	for _, i := range order {
		s := servers[i]
		turn[i] = inZone[s.Zone]
		if free(s.ID) {
			waiting = append(waiting, i)
		} else {
			l.Add(s)
		}
		inZone[s.Zone]++
	}
	// Alternate between the zones, so that the ring at each choice resembles the final ring.
	slices.SortStableFunc(waiting, func(a, b int) int { return cmp.Compare(turn[a], turn[b]) })
	planned := slices.Clone(servers)
	limit := l.work + maxWork
	for done, i := range waiting {
		planned[i] = l.join(servers[i], (limit-l.work)/(len(waiting)-done))
	}
	return planned
}
