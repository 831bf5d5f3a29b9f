package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// closed reports the keys that are unavailable because a majority of their replicas does not respond. The remedies that
// lose no data come first.
func closed(x *exam) []Finding {
	var ranges []Closed
	var recoverable, at []*Process
	var unreached []string
	doubtful := false
	for _, p := range x.members {
		own := x.unavailable(p)
		if len(own) == 0 {
			continue
		}
		ranges = append(ranges, own...)
		if running := x.unreached(p, missedIn(own)); len(running) > 0 {
			at, unreached = append(at, p), append(unreached, running...)
		}
		if x.mayRecover(p) {
			recoverable = append(recoverable, p)
		} else {
			doubtful = true
		}
	}
	if len(ranges) == 0 {
		return nil
	}
	missed := missedIn(ranges)
	f := Finding{What: "quorum lost: " + x.partClosed(ranges) + " are unavailable", Why: "no responding server knows which servers hold their replicas"}
	unreached = distinct(unreached)
	emptied := slices.DeleteFunc(slices.Clone(missed), func(addr string) bool { return slices.Contains(unreached, addr) || !x.hasLostData(addr) })
	if len(missed) > 0 {
		f.Why = "reads and writes need a majority of a key's replicas, and " + x.whyMissed(missed, unreached, emptied)
	}
	damaged := damagedIn(ranges)
	switch why := "corrupt disk blocks on " + list(damaged) + " have left too few intact replicas"; {
	case len(damaged) > 0 && len(missed) > 0:
		f.Why += "; " + why
	case len(damaged) > 0:
		f.Why = why
	}
	if len(unreached) > 0 {
		f.Why += fmt.Sprintf("; %s cannot reach %s, which %s running", names(at), list(unreached), isOrAre(len(unreached)))
		f.Do = []Step{{Text: fmt.Sprintf("repair the network between %s and %s", names(at), list(unreached))}}
		if len(at) > 1 {
			f.Do[0].Text = "repair the network connections to " + list(unreached)
		}
	}
	for _, addr := range missed {
		if p := x.server(addr); p.failed() {
			f.Why += "; " + addr + " has exited after a fatal error: " + p.Run.Failure
		}
		if slices.Contains(emptied, addr) {
			f.Do = append(f.Do, Step{On: x.server(addr).machine(), Text: "if the intact data directory of " + addr + " still exists, restart the server with it"})
		} else if !slices.Contains(unreached, addr) {
			f.Do = append(f.Do, x.restore(addr))
		}
	}
	for _, p := range x.members {
		if p.StoreError != "" && slices.Contains(damaged, p.Addr) {
			f.Do = append(f.Do, Step{On: p.machine(), Text: "free up space on the data disk, so that " + p.Addr + " can remove its corrupt blocks"})
		}
		if p.stranded() {
			f.Why += "; " + p.Addr + " has restarted, and finds no other server of its ring"
			f.Do = append(f.Do, Step{On: p.machine(), Text: "if the other servers have new addresses, restart " + p.Addr + " with those in --join"})
			if p.Alone {
				f.Do = append(f.Do, p.chord("only if the missing servers are permanently lost or have left the ring, continue with this server alone", "recover"))
			}
		}
	}
	if len(missed) == 0 {
		for _, p := range x.away {
			f.Do = append(f.Do, p.restart(p.Addr))
		}
	}
	switch {
	case len(unreached) > 0: // the network comes first, and may show that nothing is lost
	case len(recoverable) > 0 && !doubtful && len(damaged) > 0 && len(missed) == 0:
		f.Do = append(f.Do, recoverable[0].chord("continue with the best surviving copy. This loses the writes that no replica can read", "recover"))
	case len(recoverable) > 0 && !doubtful: // the command covers the whole ring
		f.Do = append(f.Do, recoverable[0].chord("only if the missing servers are permanently lost, continue without them. This loses writes that reached only "+
			"the missing servers and, if those are still running behind a network partition, any writes that they accept from now on", "recover"))
	case slices.ContainsFunc(missed, func(addr string) bool { return !x.net.running[addr] && !x.server(addr).Hangs }):
		f.Do = append(f.Do, Step{Text: "a machine that does not respond may still be serving clients behind a network partition. " +
			"If you have made sure that the missing servers are permanently lost, follow the documentation"})
	}
	if len(f.Do) == 0 {
		f.Do = []Step{{Text: "start every server that belonged to the ring, each with its data directory"}}
	}
	return []Finding{f}
}

// partClosed says how many keys lack a quorum. After a failure, the ranges report that one by one, as their elections
// fail. If too few servers run to form any of their quorums, the other ranges are about to follow.
func (x *exam) partClosed(ranges []Closed) string {
	share := coverage(ranges)
	possible := func(c Closed) bool { return len(c.Keep) == 0 || 2*len(x.net.running) > len(c.Keep) }
	if slices.ContainsFunc(ranges, possible) || share < 0.001 || share > 0.999 { // part gives no figure for those
		return part(share)
	}
	return "at least " + part(share)
}

// whyMissed says why each of the missed replicas does not count.
func (x *exam) whyMissed(missed, unreached, emptied []string) string {
	var silent, unclear, causes []string
	for _, addr := range missed {
		switch {
		case slices.Contains(emptied, addr):
		case x.net.running[addr] && !slices.Contains(unreached, addr):
			unclear = append(unclear, addr)
		default:
			silent = append(silent, addr)
		}
	}
	if len(silent) > 0 {
		causes = append(causes, "there is no response from "+list(silent))
	}
	if len(emptied) > 0 {
		causes = append(causes, fmt.Sprintf("%s %s running with an emptied, salvaged or restored store, which does not count", list(emptied), isOrAre(len(emptied))))
	}
	if len(unclear) > 0 {
		causes = append(causes, fmt.Sprintf("%s %s running, but may be partitioned or may have lost data", list(unclear), isOrAre(len(unclear))))
	}
	return strings.Join(causes, ", and ")
}

// hasLostData reports whether the network cannot be the reason that the running server at addr is missed as a replica.
func (x *exam) hasLostData(addr string) bool {
	fails := func(p *Process) bool {
		return x.justFailed(p, addr) || slices.ContainsFunc(p.Links, func(l Link) bool { return l.Peer == addr && l.State != Bridged })
	}
	return x.net.reporters[addr] != nil && !x.splitNetwork() && !x.inFault(addr) && !slices.ContainsFunc(x.members, fails)
}

// stranded reports whether p is a former member that waits for the other servers of its ring.
func (p *Process) stranded() bool { return !p.Ready && !p.Draining && len(p.Closed) > 0 }

// unavailable returns the key ranges for which p has no quorum, except those that other servers are presumably serving.
// A server that is cut off claims the whole ring, and then lacks a quorum for all keys, but that affects only its own
// clients. The findings about the network report it.
func (x *exam) unavailable(p *Process) []Closed {
	own := x.net.groupOf(p.Addr)
	if x.cutOffViewpoint() || slices.Contains(x.net.isolated(), p.Addr) || p.stranded() && x.serving() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Closed), func(c Closed) bool {
		if len(c.Keep) == 0 {
			return len(x.net.groups) > 1 // all replicas may be in other groups
		}
		replicas := map[int]int{}
		for _, addr := range c.Keep {
			replicas[x.net.groupOf(addr)]++
		}
		for group, n := range replicas {
			if own >= 0 && group >= 0 && group != own && 2*n > len(c.Keep) {
				return true
			}
		}
		return false
	})
}

// mayRecover reports whether there is evidence that every replica that p misses is down or has lost its data. Silence
// is no evidence, because a server behind a network partition is silent too, and chord recover would then discard its
// acknowledged writes.
func (x *exam) mayRecover(p *Process) bool {
	missed := missedIn(p.Closed)
	if slices.ContainsFunc(p.Closed, func(c Closed) bool { return len(c.Keep) == 0 }) { // Any server may be a replica.
		for _, other := range x.away {
			missed = append(missed, other.Addr)
		}
	}
	if len(missed)+len(damagedIn(p.Closed)) == 0 || len(x.net.groups) > 1 || len(x.unreached(p, missed)) > 0 {
		return false
	}
	return !slices.ContainsFunc(missed, func(addr string) bool {
		if x.net.running[addr] {
			// A reporter that p reaches, and still misses, has lost its data.
			return x.net.reporters[addr] == nil || x.justFailed(p, addr)
		}
		other := x.server(addr)
		return other.Hangs || !other.Absent && other.State != Stopped && other.State != Left
	})
}

// justFailed reports whether a call from p to addr has failed so recently that p's last election may have missed that
// server for the same reason. Unlike failedToReach, it also counts the calls to a server that has only just started.
func (x *exam) justFailed(p *Process, addr string) bool {
	return slices.ContainsFunc(p.Troubles, func(t Trouble) bool {
		return t.Kind == "unreachable" && t.Addr == addr && x.At.Sub(t.Last) <= grace
	})
}

// Unreached returns those of the given addresses at which a server is running that the server with the given ID cannot
// reach. It does not return a server that responds to that server, but has lost its data.
func Unreached(v View, id string, addrs []string) []string {
	x := newExam(v)
	for _, p := range x.members {
		if p.ID == id {
			return x.unreached(p, addrs)
		}
	}
	return nil
}

func (x *exam) unreached(p *Process, addrs []string) []string {
	return slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool {
		if !x.net.running[addr] {
			return true
		}
		if other := x.server(addr); p.stranded() && other != p && (other.Ready || other.stranded()) { // p would have found that server
			return false
		}
		if slices.ContainsFunc(p.Links, func(l Link) bool { return l.Peer == addr && l.State != Bridged }) {
			return false
		}
		// Failed calls are all that an older version reports. They also cover the moment between the repair of a link and
		// the next election.
		t, failed := p.failedToReach(x.server(addr))
		return !failed || p.Links != nil && x.At.Sub(t.Last) > recent
	})
}

// missedIn returns the addresses of the replicas that the ranges lack.
func missedIn(ranges []Closed) (addrs []string) {
	for _, c := range ranges {
		addrs = append(addrs, c.Missed...)
	}
	return distinct(addrs)
}

// damagedIn returns the addresses of the replicas that have lost records of the ranges to corruption.
func damagedIn(ranges []Closed) (addrs []string) {
	for _, c := range ranges {
		addrs = append(addrs, c.Damaged...)
	}
	return distinct(addrs)
}

// blocking returns the addresses of the servers whose absence makes keys unavailable.
func (x *exam) blocking() []string {
	var ranges []Closed
	for _, p := range x.members {
		ranges = append(ranges, x.unavailable(p)...)
	}
	return missedIn(ranges)
}

// restore returns the step that brings back a server that holds replicas of unavailable keys.
func (x *exam) restore(addr string) Step {
	for _, p := range x.away {
		if p.Addr == addr {
			return p.restart(addr)
		}
	}
	machine := x.server(addr).machine()
	if x.net.running[addr] {
		return Step{On: machine, Text: addr + " is running, but is partitioned from the other servers or has lost its data; check its network and its log"}
	}
	return Step{On: machine, Text: "start " + addr + " with its data directory if it is not running; otherwise check the network"}
}

// coverage returns the share of the ring that the ranges cover together. They overlap if the ring is split.
func coverage(ranges []Closed) (share float64) {
	var spans [][2]float64
	for _, c := range ranges {
		const digits = 13 // as many as a float64 holds
		position, _ := strconv.ParseUint((c.After + strings.Repeat("0", digits))[:digits], 16, 64)
		start := float64(position) / (1 << (4 * digits))
		spans = append(spans, [2]float64{start, min(start+c.Share, 1)}, [2]float64{0, start + c.Share - 1}) // the part after position zero
	}
	slices.SortFunc(spans, func(a, b [2]float64) int { return cmp.Compare(a[0], b[0]) })
	covered := 0.0
	for _, s := range spans {
		share += max(0, s[1]-max(s[0], covered))
		covered = max(covered, s[1])
	}
	return share
}

// part describes a share of the ring as a share of the keys.
func part(share float64) string {
	switch {
	case share < 0.001:
		return "less than 0.1% of keys"
	case share > 0.999:
		return "all keys"
	}
	return fmt.Sprintf("%.1f%% of keys", 100*share)
}
