package doctor

import "slices"

// offlineSection is the section about peers with --work-offline.
const offlineSection = "operations.md#peers-that-work-offline"

// DescribeOffline says whether a server works offline, how many of its writes wait, and for whom. It returns "" if there
// is nothing to say.
func DescribeOffline(o Offline) string {
	switch {
	case !o.Active && o.Waiting == 0:
		return ""
	case !o.Active:
		return "has yet to replay " + count(int(o.Waiting), "offline write")
	case o.Waiting == 0:
		return "works offline while it waits for " + o.awaited() + ", and has no writes to replay"
	}
	return "works offline, and has " + count(int(o.Waiting), "write") + " waiting for " + o.awaited()
}

func (o Offline) awaited() string {
	if len(o.Missing) == 0 {
		return "a quorum"
	}
	return list(o.Missing)
}

// worksOffline reports the peers that serve their own copy. Its commands name no server, because the peer's machine may
// have lost the address, and because a guest's name leads nowhere without a relay.
func worksOffline(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		o := p.Offline
		f := p.found(DescribeOffline(o), "it has no quorum, so its gets may be stale, only the peers that it reaches see its writes, and conditional writes fail",
			Step{Text: "start the missing peers, or connect this peer to them; it then replays its writes by itself, so keep its data directory"})
		if o.Disconnected != "" {
			f.Why += "; it does not look for its ring, because " + o.Disconnected
		}
		if o.Error != "" {
			f.Why += "; its offline writes cannot be replayed: " + o.Error
		}
		running := slices.ContainsFunc(o.Missing, func(addr string) bool { return x.net.running[addr] })
		if len(p.Closed) > 0 && !running {
			f.Do = append(f.Do, Step{
				On: p.machine(), Command: "chord recover",
				Text: "only if the missing peers are permanently lost, continue without them. This keeps the offline writes, and loses writes that reached only the missing peers",
			})
		}
		return f, o.Active
	})
}

// offlineWrites reports the writes that are left on servers that no longer work offline.
func offlineWrites(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		f := p.found(DescribeOffline(p.Offline), "peers with a quorum cannot see an offline write before its replay", Step{Text: "keep the peer running"})
		switch {
		case p.Offline.Error != "":
			f.Why += ", which is stuck: " + p.Offline.Error
			f.Do = []Step{{On: p.machine(), Text: "remove that cause, and keep the data directory"}}
		case !p.Ready || len(p.Closed) > 0:
			f.Why += ", which waits for a quorum"
		}
		return f, !p.Offline.Active && p.Offline.Waiting > 0
	})
}

// allOffline reports whether only peers that work offline have reported, and none of them has corrupt replicas. The rule
// "offline" then says all that is known about the missing peers.
func (x *exam) allOffline() bool {
	return len(x.members) > 0 && !slices.ContainsFunc(x.members, func(p *Process) bool { return !p.Offline.Active || len(damagedIn(p.Closed)) > 0 })
}
