package doctor

import (
	"fmt"
	"slices"
	"time"
)

// isolated finds the servers that cannot work with any other server.
func isolated(x *exam) (all []Finding) {
	if x.allOffline() {
		return nil
	}
	if p := x.lone(); p != nil {
		return []Finding{x.reachesNobody(p)}
	}
	for _, addr := range x.net.isolated() {
		if !x.server(addr).Offline.Active { // it does serve its clients
			all = append(all, x.cutOff(addr))
		}
	}
	return all
}

// cutOff says which direction has failed at an isolated server.
func (x *exam) cutOff(addr string) Finding {
	var faults []fault
	var peers []string
	sends, receives := false, false
	for _, f := range x.net.faults {
		switch {
		case f.from == addr && x.net.groupOf(f.to) == 0:
			peers, receives = append(peers, f.to), receives || f.oneWay
		case f.to == addr && x.net.groupOf(f.from) == 0:
			peers, sends = append(peers, f.from), sends || f.oneWay
		default:
			continue
		}
		faults = append(faults, f)
	}
	if len(peers) == 0 { // only other isolated servers have tried to reach it
		peers = x.net.groups[0]
	}
	others := list(distinct(peers))
	what, why, check := "is cut off from the other servers", "no calls get through between this server and "+others, "its network connection, routes and firewall rules"
	switch {
	case receives && !sends:
		what, check = "cannot open connections to other servers", "the firewall rules and routes for outgoing connections"
		why = "it receives calls from " + others + ", but cannot call back"
	case sends && !receives:
		what, check = "does not accept connections from other servers", "the firewall rules for incoming connections, and that other machines can reach the address "+addr
		why = "its calls reach " + others + ", but no server can call it back"
	}
	p := x.server(addr)
	f := p.found(what, why+", so it cannot serve its clients",
		Step{On: p.machine(), Text: "check " + check + "; the server rejoins by itself when the network is repaired"},
		Step{Text: "until then, send its clients to other servers"})
	f.Since = earliest(faults)
	return f
}

// lone returns the only server that has reported, if it gets no response at all from two or more others. Such a server
// cannot tell whether it is cut off or the others are down, but one failure is more likely than several.
func (x *exam) lone() *Process {
	if len(x.net.running) != 1 {
		return nil
	}
	p, silent := x.net.reporters[x.net.groups[0][0]], 0
	for _, other := range x.Processes {
		switch {
		case other.Addr == p.Addr || other.State == Left || other.State == Stopped:
		case other.Absent || other.Hangs:
			return nil // that machine responds, so the network works
		case other.Error != "":
			silent++
		}
	}
	if silent < 2 || len(p.Closed) == 0 {
		return nil
	}
	return p
}

func (x *exam) reachesNobody(p *Process) Finding {
	return p.found("cannot reach any other server",
		"either this server is cut off from the network, or all other servers are down; it cannot serve its clients",
		Step{On: p.machine(), Text: "check its network connection, routes and firewall rules"},
		Step{Text: "run chord doctor on another server's machine, to find out whether the other servers are running"},
		Step{Text: `if they are down, start them; if they are permanently lost, see "Unavailable keys" in the documentation`})
}

// partitioned finds groups of servers that cannot reach each other, and links within a group that no server bridges.
func partitioned(x *exam) (all []Finding) {
	var between, within []fault
	sides := x.net.groups[:len(x.net.groups)-len(x.net.isolated())]
	for _, f := range x.net.faults {
		from, to := x.net.groupOf(f.from), x.net.groupOf(f.to)
		switch {
		case f.via != "":
		case from == to:
			within = append(within, f)
		case max(from, to) < len(sides):
			between = append(between, f)
		}
	}
	if len(sides) > 1 {
		var names []string
		for _, side := range sides {
			names = append(names, "{"+list(side)+"}")
		}
		why := "no calls get through between the groups"
		if slices.ContainsFunc(between, func(f fault) bool { return f.oneWay }) {
			why = describe(between)
		}
		all = append(all, Finding{
			Since: earliest(between), What: "the network is partitioned into " + and(names),
			Why: why + "; each key is available only through a group that contains a majority of its replicas",
			Do:  []Step{{Text: "repair the network between the groups; the ring then merges by itself, and no acknowledged write is lost"}},
		})
	}
	for _, faults := range related(within) {
		f := x.brokenLinks(faults)
		f.Why = "no other server bridges the connection, so some requests through these servers fail"
		all = append(all, f)
	}
	return all
}

// bridged finds the broken links whose traffic passes through a third server.
func bridged(x *exam) (all []Finding) {
	faults := slices.DeleteFunc(slices.Clone(x.net.faults), func(f fault) bool { return f.via == "" })
	for _, faults := range related(faults) {
		var bridges []string
		for _, f := range faults {
			bridges = append(bridges, f.via)
		}
		f := x.brokenLinks(faults)
		f.Why = "the traffic is bridged through " + list(distinct(bridges)) + ", so clients are served, but with higher latency"
		all = append(all, f)
	}
	return all
}

// brokenLinks returns a finding, without its reason, for faults that have servers in common.
func (x *exam) brokenLinks(faults []fault) Finding {
	first := faults[0]
	test := x.server(first.to).chord("test the connection, then check the firewall rules and routes between the machines", "status")
	test.On = x.server(first.from).machine()
	f := Finding{Since: earliest(faults), What: describe(faults), Do: []Step{test}}
	if left, right, ok := twoSides(faults); ok && first.via != "" && len(left) > 1 && len(right) > 1 {
		f.What = "bridge partition: " + f.What
	}
	return f
}

// related divides faults into sets that have no server in common.
func related(faults []fault) (sets [][]fault) {
	joined := partition{}
	for _, f := range faults {
		joined.join(f.from, f.to)
	}
	for _, f := range faults {
		i := slices.IndexFunc(sets, func(set []fault) bool { return joined.find(set[0].from) == joined.find(f.from) })
		if i < 0 {
			i, sets = len(sets), append(sets, nil)
		}
		sets[i] = append(sets[i], f)
	}
	return sets
}

// twoSides reports whether the faults concern exactly the pairs of one server from left and one from right. The first
// fault leads from left to right.
func twoSides(faults []fault) (left, right []string, ok bool) {
	pairs := map[[2]string]bool{}
	for _, f := range faults {
		pairs[[2]string{f.from, f.to}], pairs[[2]string{f.to, f.from}] = true, true
	}
	for pair := range pairs {
		if pair[0] == faults[0].to {
			left = append(left, pair[1])
		}
		if pair[0] == faults[0].from {
			right = append(right, pair[1])
		}
	}
	for _, a := range left {
		if slices.ContainsFunc(right, func(b string) bool { return !pairs[[2]string{a, b}] }) {
			return nil, nil, false
		}
	}
	return distinct(left), distinct(right), len(pairs) == 2*len(left)*len(right)
}

// describe says which servers cannot connect to which.
func describe(faults []fault) string {
	if left, right, ok := twoSides(faults); ok {
		switch backward := slices.ContainsFunc(faults, func(f fault) bool { return slices.Contains(right, f.from) }); {
		case !backward:
			return fmt.Sprintf("%s cannot connect to %s", list(left), list(right))
		case len(left) == 1 && len(right) == 1:
			return fmt.Sprintf("%s and %s cannot connect to each other", left[0], right[0])
		case len(faults) == 2*len(left)*len(right):
			return fmt.Sprintf("{%s} and {%s} cannot connect to each other", list(left), list(right))
		}
		return fmt.Sprintf("the links between {%s} and {%s} are broken in one or both directions", list(left), list(right))
	}
	var links []string
	for _, f := range faults {
		links = append(links, f.from+" to "+f.to)
	}
	return "connections fail from " + list(links)
}

// earliest returns when the first of the faults began, in whole seconds so that the report does not change with every
// update.
func earliest(faults []fault) (since Time) {
	for _, f := range faults {
		if since == 0 || f.since < since {
			since = f.since
		}
	}
	return since - since%1000
}

// inFault reports whether a finding about the network names the server at addr.
func (x *exam) inFault(addr string) bool {
	return slices.ContainsFunc(x.net.faults, func(f fault) bool { return f.from == addr || f.to == addr })
}

// cut finds running servers that a server of an older version fails to reach. Those versions report failed calls, but
// no links.
func cut(x *exam) (all []Finding) {
	const often = 3
	for _, peer := range x.members {
		var from []*Process
		var last Trouble
		for _, p := range x.members {
			t, failed := p.failedToReach(peer)
			if p.Links == nil && failed && t.Count >= often && x.At.Sub(t.Last) <= recent && t.Last.Sub(peer.Since) > grace && peer.Error == "" {
				from, last = append(from, p), t
			}
		}
		if len(from) > 0 {
			look := peer.chord("test the connection", "status")
			look.On = from[0].machine()
			all = append(all, peer.found("is running but unreachable from "+names(from), last.Text, look))
		}
	}
	return all
}

// recent is how long a failed call counts as evidence of the network's present state.
const recent = 30 * time.Second

// failedToReach returns p's failed calls to peer, unless they ended when peer was started.
func (p *Process) failedToReach(peer *Process) (Trouble, bool) {
	for _, t := range p.Troubles {
		if t.Kind == "unreachable" && t.Addr == peer.Addr && t.Last.Sub(peer.Started) > grace {
			return t, true
		}
	}
	return Trouble{}, false
}
