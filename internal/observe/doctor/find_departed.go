package doctor

import (
	"slices"
	"time"
)

const (
	// fewDeparted is the number of replaced servers up to which each gets its own finding, with its restart command.
	fewDeparted = 3
	// failoverTime is how long after its failure a server may be the reason that keys have no owner.
	failoverTime = 30 * time.Second
)

// separateDeparted moves the servers that the ring no longer needs from away to departed, if there are many. Under
// churn, they would otherwise share the blame for every new failure.
func (x *exam) separateDeparted() {
	if len(x.members) == 0 || len(x.members) < x.wantedReplicas() {
		return
	}
	departed := slices.DeleteFunc(slices.Clone(x.away), x.needed)
	if len(departed) > fewDeparted {
		x.departed = departed
		x.away = slices.DeleteFunc(x.away, func(p *Process) bool { return slices.Contains(departed, p) })
	}
}

// needed reports whether some keys may still depend on p, which is down.
func (x *exam) needed(p *Process) bool {
	_, isReplica := x.replicas.of(p.Addr)
	missed := slices.ContainsFunc(x.members, func(m *Process) bool { return slices.Contains(missedIn(m.Closed), p.Addr) })
	unexplained := slices.ContainsFunc(x.members, func(m *Process) bool { // an earlier version does not name its replicas
		return m.Replication == nil && m.Repair.Held+m.Repair.Behind > 0
	})
	mayOwn := x.replicas.unowned > 0 || len(x.replicas.owners) < len(x.members) || len(x.replicas.silent) > 0
	return p.State == Alive || isReplica || missed || unexplained || mayOwn && x.At.Sub(p.Since) < failoverTime
}

// departed returns one finding for all servers in x.departed.
func departed(x *exam) []Finding {
	if len(x.departed) == 0 {
		return nil
	}
	var addrs []string
	for _, p := range x.departed {
		addrs = append(addrs, p.Addr)
	}
	return []Finding{{
		What: count(len(addrs), "server") + " have recently stopped responding",
		Why:  "no owner reports a replica on " + list(addrs),
		Do:   []Step{{Text: "start any of these servers that should still be running"}},
	}}
}
