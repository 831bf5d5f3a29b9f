package doctor

import (
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/contract/replication"
)

const waitForSync = "wait, and do not stop another server until this finding has disappeared"

// splitNetwork reports whether the network keeps servers from agreeing on owners and replicas. Other rules report that.
func (x *exam) splitNetwork() bool { return len(x.net.groups) > 1 || x.cutOffViewpoint() }

// noOwner finds the keys whose clients are waiting for a slow election, or for a replica to be filled.
func noOwner(x *exam) (all []Finding) {
	if x.replicas.unowned == 0 || x.splitNetwork() {
		return nil
	}
	for _, p := range x.replicas.where(func(s *replication.Status) bool { return s.Ownerless > 0 }) {
		why := p.Addr + " can serve them once it is elected and a majority of their replicas has the records"
		all = append(all, Finding{
			Process: p.ID, Addr: p.Addr, What: part(p.Replication.Ownerless) + " have no active owner and are unavailable", Why: why,
			Do: []Step{{Text: "start any servers that are down"}, p.readLog("if no copy makes progress, read the server's log")},
		})
	}
	return all
}

// lagging returns the servers that are behind, except those that the rules for failed servers and networks report.
func (x *exam) lagging() []replication.Lag {
	return slices.DeleteFunc(slices.Clone(x.replicas.behind), func(l replication.Lag) bool {
		away := slices.ContainsFunc(x.away, func(p *Process) bool { return p.Addr == l.Addr })
		unreachable := l.State == replication.Down || l.State == replication.Unchecked
		return away || x.cutOffViewpoint() || unreachable && (x.inFault(l.Addr) || x.splitNetwork())
	})
}

func stalled(x *exam) (all []Finding) {
	for _, l := range x.lagging() {
		if l.Stalled() {
			p, what, why := x.server(l.Addr), "is behind and is not catching up", DescribeLag(l)
			if l.BlockedBy != "" {
				p, what, why = x.server(l.BlockedBy), "keeps "+l.Addr+" from catching up", l.Addr+" is behind: "+why
			}
			all = append(all, p.found(what, why,
				p.readLog("check the server's disk, network and log"),
				forEach("run a repair now to see the error", "repair", x.replicas.reporting(l.Addr))))
		}
	}
	return all
}

func behind(x *exam) (all []Finding) {
	for _, l := range x.lagging() {
		if l.Stalled() {
			continue
		}
		f := x.server(l.Addr).found("is behind", DescribeLag(l), Step{Text: waitForSync})
		switch {
		case l.State == replication.Down:
			f.Why += " from " + names(x.replicas.reporting(l.Addr))
			f.Do = append(f.Do, Step{Text: "if the finding persists, check the network and whether the server is running"})
		case l.State == replication.Unchecked:
			f.What = l.Addr + " may be behind"
		case l.State == replication.Filling && x.replicas.smallest > 0:
			f.Why += "; until the copy ends, " + DescribeShortSet(x.replicas.smallest, x.wantedReplicas())
		}
		all = append(all, f)
	}
	if len(x.away) > 0 || x.splitNetwork() { // That explains what the older servers report.
		return all
	}
	for _, p := range x.replicas.older {
		if !x.isStuck(p) && len(p.Closed) == 0 {
			all = append(all, p.found("has "+count(p.Repair.Behind, "key range")+" out of sync",
				"it runs an earlier version, which does not report which replicas are behind", Step{Text: waitForSync}))
		}
	}
	return all
}

// handover finds the keys that are not owned by the server that the ring assigns them to.
func handover(x *exam) []Finding {
	unavailable := slices.ContainsFunc(x.members, func(p *Process) bool { return len(p.Closed) > 0 }) || len(noOwner(x)) > 0
	if unavailable || x.splitNetwork() {
		return nil
	}
	var incoming, outgoing float64
	for _, p := range x.replicas.owners {
		incoming, outgoing = incoming+p.Replication.Incoming, outgoing+p.Replication.Outgoing
	}
	to := x.replicas.where(func(s *replication.Status) bool { return s.Incoming > 0 })
	from := x.replicas.where(func(s *replication.Status) bool { return s.Outgoing > 0 })
	f := Finding{What: part(max(incoming, outgoing, x.replicas.unowned)) + " are changing owners", Do: []Step{{Text: waitForSync}}}
	switch {
	case len(to) > 0 && len(from) > 0:
		f.Why = fmt.Sprintf("the ring assigns them to %s, but they are still owned by %s", names(to), names(from))
	case len(to) > 0:
		f.Why = "they are being taken over by " + names(to)
	case len(from) > 0:
		f.Why = "they are being handed over by " + names(from)
	case x.replicas.unowned > 0:
		f.Why = "no responding server owned them when it was asked"
	default:
		return nil
	}
	return []Finding{f}
}
