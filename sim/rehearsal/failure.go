package rehearsal

import (
	"slices"
)

// failure is what the simultaneous loss of some servers does to the data. All shares are fractions of the keys.
type failure struct {
	noQuorum float64 // lose the majority of their replicas
	lost     float64 // the part of noQuorum that has no replica left
	degraded float64 // keep a majority, but have fewer replicas than the read or write quorum
	failover float64 // keep a majority, but need a new owner
	short    float64 // keep a majority, but too few servers remain to replace the failed replicas

	copied   amount
	held     []amount // what each server stores when copying has finished
	sent     []amount // what each server copies, as the owner
	deferred []amount // the part of sent that the server already owned, and copies only after its grace period

	during, after *exposure // to a further failure, before and after the copying
}

// fail calculates the effect of losing the marked servers. They must include the servers that are already down.
func (m *model) fail(failed []bool) *failure {
	n := len(m.Servers)
	f := &failure{held: make([]amount, n), sent: make([]amount, n), deferred: make([]amount, n), during: m.newExposure(), after: m.newExposure()}
	next := m.place(m.members, failed)
	for i, set := range m.now.sets {
		a, alive := m.data.between(m.now.bounds(i)), survivors(set, failed)
		holders := alive
		if len(alive) < majority(len(set)) {
			f.noQuorum += a.share
			if len(alive) == 0 {
				f.lost += a.share
			}
		} else {
			holders = replace(alive, next.setAt(m.now.nodes[i].ID), m.Replicas)
			f.during.add(alive, len(set), a.share)
			f.after.add(holders, max(len(set), len(holders)), a.share) // a failure never makes a replica set smaller
			if len(alive) < m.needed(len(set)) {
				f.degraded += a.share
			}
			if len(holders) < len(set) {
				f.short += a.share
			}
			if failed[set[0]] && !m.Servers[set[0]].Down {
				f.failover += a.share
			}
		}
		waits := !failed[set[0]] && slices.ContainsFunc(set, func(s int) bool { return failed[s] && !m.Servers[s].Down })
		for _, s := range holders {
			if f.held[s].add(a); slices.Contains(set, s) {
				continue
			}
			f.copied.add(a)
			if f.sent[holders[0]].add(a); waits {
				f.deferred[holders[0]].add(a)
			}
		}
	}
	return f
}

// replace returns the replica set that follows one with the given live members when the ring wants another set. A
// member that the ring does not want stays as long as no other server can take its place.
func replace(alive, wanted []int, replicas int) []int {
	set := slices.Clone(wanted)
	for _, s := range alive {
		if len(set) < replicas && !slices.Contains(set, s) {
			set = append(set, s)
		}
	}
	return set
}

// needed returns how many servers of a replica set must be up for both reads and writes to succeed.
func (m *model) needed(members int) int {
	return max(majority(members), min(max(m.WriteQuorum, m.ReadQuorum), members))
}

// exposure is the share of the keys that would lose their quorum if a server or a zone failed.
type exposure struct {
	m        *model
	byServer []float64
	byZone   map[string]float64
}

func (m *model) newExposure() *exposure {
	return &exposure{m, make([]float64, len(m.Servers)), map[string]float64{}}
}

// add accounts for keys whose replica set has the given number of members, of which some are alive.
func (e *exposure) add(alive []int, members int, share float64) {
	spare := len(alive) - majority(members)
	inZone := make(map[string]int, len(alive))
	for _, s := range alive {
		if spare == 0 {
			e.byServer[s] += share
		}
		zone := e.m.Servers[s].Zone
		if inZone[zone]++; inZone[zone] == spare+1 {
			e.byZone[zone] += share
		}
	}
}

// worstServer returns the server whose failure would hurt most, and the share of the keys that would lose their quorum.
func (e *exposure) worstServer() (addr string, share float64) {
	share = slices.Max(e.byServer)
	return e.m.Servers[slices.Index(e.byServer, share)].Addr, share
}

// worstZone is like worstServer. The share is 0 in a ring that does not use zones.
func (e *exposure) worstZone() (zone string, share float64) {
	for _, z := range e.m.zones() {
		if z != "" && e.byZone[z] > share {
			zone, share = z, e.byZone[z]
		}
	}
	return zone, share
}
