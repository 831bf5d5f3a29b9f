package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
)

// found returns a finding about p.
func (p *Process) found(what, why string, do ...Step) Finding {
	return Finding{Process: p.ID, Addr: p.Addr, What: p.Addr + " " + what, Why: why, Do: do}
}

// each returns the findings of f for the live servers for which it reports true.
func (x *exam) each(f func(p *Process) (Finding, bool)) (all []Finding) {
	for _, p := range x.members {
		if found, wrong := f(p); wrong {
			all = append(all, found)
		}
	}
	return all
}

func lost(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		why := "corrupt disk blocks have made records unreadable in " + count(int(p.Counts.LostStretches), "key range")
		if i := slices.IndexFunc(p.Troubles, func(t Trouble) bool { return t.Kind == "compared" }); i >= 0 {
			why += fmt.Sprintf("; the last repair with %s failed: %s", p.Troubles[i].Addr, p.Troubles[i].Text)
		}
		return p.found("has lost records that no other replica has restored yet", why,
			Step{Text: "start any servers that are down; if too few intact replicas remain, this command reports a lost quorum and its remedy within seconds"}), p.Counts.LostStretches > 0
	})
}

func storeRefuses(x *exam) []Finding {
	full := 0
	for _, p := range x.members {
		if p.StoreError != "" {
			full++
		}
	}
	return x.each(func(p *Process) (Finding, bool) {
		f := x.lacksSpace(p, "is rejecting writes", p.StoreError)
		if full <= p.Replicas-p.WriteQuorum && len(x.members)-full >= p.WriteQuorum { // every key has a writable quorum
			f = x.lacksSpace(p, "is out of space", p.StoreError+"; other servers handle its writes while they have space")
		}
		return f, p.StoreError != ""
	})
}

func slowStore(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		look := Step{On: p.machine(), Text: "check what else is using the disk; if nothing is, replace the disk"}
		why := p.SlowStore
		if len(x.members) > 1 {
			why += "; other servers handle its writes while their disks are faster"
		}
		// A store that cannot remove a corrupt block also sets SlowStore. The rule "corrupt" reports that server.
		return p.found("has a slow disk", why, look), p.SlowStore != "" && !slices.ContainsFunc(p.Troubles, Trouble.isFailingSalvage)
	})
}

// fullMemory is the section about servers that store their records in memory.
const fullMemory = "operations.md#full-memory"

func notJoined(x *exam) []Finding {
	patience := time.Minute // joining a ring that already serves can take this long
	if !x.serving() {
		patience = grace
	}
	return x.each(func(p *Process) (Finding, bool) {
		if f, found := p.undialable(); found {
			return f, true
		}
		outside := !p.Ready && !p.Draining && p.Repair.Comparing == 0 && x.At.Sub(p.Started) > patience
		outside = outside && len(x.unavailable(p)) == 0 // otherwise the rule "closed" reports this server
		outside = outside && !p.Offline.Active
		return p.found("has not joined the ring", "it has been running for "+about(x.At.Sub(p.Started))+" and is not a member yet",
			p.readLog("read its log, which lists the servers it tried to reach and why it is waiting")), outside
	})
}

func bug(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		var why []string
		if i := slices.IndexFunc(p.Troubles, func(t Trouble) bool { return t.Kind == "violation" }); i >= 0 {
			why = append(why, "an invariant was violated: "+p.Troubles[i].Text)
		}
		if p.Counts.Panics > 0 {
			why = append(why, count(int(p.Counts.Panics), "request")+" caused a panic")
		}
		if p.Counts.TreeErrors > 0 && p.Counts.CorruptReads == 0 {
			why = append(why, "its hash tree did not match its records")
		}
		return p.found("has hit a bug or a malicious peer", strings.Join(why, "; "), p.readLog(reportBug)), len(why) > 0
	})
}

func away(x *exam) (all []Finding) {
	holding, blocking := x.holding(), x.blocking()
	for _, p := range x.away {
		if !x.awaited(p) || slices.Contains(blocking, p.Addr) {
			continue // the rule "gone" or "closed" reports this server
		}
		f := p.absent()
		if x.refusing() {
			f.Severity = Now
			f.Why += "; requests for some keys are rejected because --write-quorum or --read-quorum requires more replicas than are up"
		}
		switch {
		case len(x.members) < x.wantedReplicas():
			f.Do = append(f.Do, x.more(x.members[0], 1)...)
			last := &f.Do[len(f.Do)-1]
			last.Text = "if the server is permanently lost, " + last.Text
		case len(holding) > 0:
			f.Do = append(f.Do, forEach("if the server is permanently lost, re-replicate its data now", "repair", holding))
		}
		all = append(all, f)
	}
	return all
}

// holding returns the servers that postpone re-replication because the missing replica may return.
func (x *exam) holding() (all []*Process) {
	for _, p := range x.members {
		if p.Repair.Held > 0 {
			all = append(all, p)
		}
	}
	return all
}

// absent returns the finding for a server that is stopped or does not respond.
func (p *Process) absent() Finding {
	what, why := "is not responding", "the server or its machine may be down, or the network may be partitioned"
	switch {
	case p.Hangs:
		why = "it accepts connections but does not respond to requests; it may be paused, overloaded, or blocked on its disk"
	case p.failed():
		what, why = "has exited after a fatal error", "it reported: "+p.Run.Failure
	case p.State == Stopped:
		what, why = "is stopped", "it announced its shutdown and kept its data"
	}
	f := p.found(what, why, p.restart("the server"))
	switch {
	case p.State == Alive:
		f.Since = p.Seen
	case !p.SinceUnknown:
		f.Since = p.Since
	}
	return f
}

func gone(x *exam) []Finding {
	all := departed(x)
	for _, p := range x.away {
		if !x.awaited(p) && !slices.Contains(x.blocking(), p.Addr) {
			f := p.absent()
			if x.peersHaveAllKeys() {
				f.Why += "; the ring continues without it, and each running peer has every key"
			} else {
				f.Why += "; its keys are fully replicated on other servers"
			}
			all = append(all, f)
		}
	}
	return all
}

func fewCopies(x *exam) []Finding {
	if len(x.members) == 0 {
		return nil
	}
	least := slices.MinFunc(x.members, func(a, b *Process) int { return a.group() - b.group() })
	few := min(least.group()+x.asideServers(), max(least.group(), len(x.members)))
	if len(x.away) > 0 || x.splitNetwork() { // other rules explain the missing replicas
		return nil
	}
	if len(x.unreached(least, missedIn(least.Closed))) > 0 { // the rule "closed" blames the network
		return nil
	}
	if held := x.held(); held > 0 { // a server was replaced by an empty one
		f := Finding{What: "some keys are under-replicated", Why: "the server that held the missing replicas may return, so re-replication starts in " + about(held)}
		f.Do = []Step{forEach("if that server is permanently lost, re-replicate now", "repair", x.holding())}
		return []Finding{f}
	}
	if x.peersHaveAllKeys() {
		return []Finding{x.fewPeers()}
	}
	if few >= least.Replicas {
		filling := slices.ContainsFunc(x.replicas.behind, func(l replication.Lag) bool { return l.State == replication.Filling })
		if x.replicas.smallest == 0 || filling { // the rule "behind" reports the new replica
			return nil
		}
		if fewest := slices.MinFunc(x.members, func(a, b *Process) int { return a.Replicas - b.Replicas }); x.replicas.smallest >= fewest.Replicas {
			most := slices.MaxFunc(x.members, func(a, b *Process) int { return a.Replicas - b.Replicas })
			return []Finding{{
				What: DescribeShortSet(x.replicas.smallest, most.Replicas), Why: fewest.Addr + " is configured for fewer replicas than " + most.Addr,
				Do: []Step{{Text: "give all servers the same --replicas and --peer-to-peer"}},
			}}
		}
		return []Finding{{
			What: DescribeShortSet(x.replicas.smallest, least.Replicas), Why: "their owners have not added another replica yet",
			Do: []Step{{Text: waitForSync}},
		}}
	}
	steps := x.more(least, least.Replicas-few)
	if x.peerToPeer() { // Two peers are enough.
		steps = x.more(least, 1)
	}
	return []Finding{{
		What: DescribeShortSet(few, least.Replicas),
		Why:  fmt.Sprintf("%s knows of no other server that could hold a replica", least.Addr),
		Do:   steps,
	}}
}

// more returns the steps that add servers to the ring.
func (x *exam) more(member *Process, missing int) []Step {
	seed, steps := x.seed(member)
	start := fmt.Sprintf("start %s with --join %s", count(missing, "more server"), seed)
	if !x.Encrypted {
		return append(steps, Step{Text: start})
	}
	token := Step{On: member.machine(), Text: "create a join token, because the ring is encrypted", Command: member.tokenCommand()}
	if member.isPeer() && member.Run.Command == "" {
		token.Text += "; run this in the peer's working directory"
	}
	return append(steps, token, Step{Text: start + " and the token in CHORDD_TOKEN"})
}

// group returns the size of p's smallest replica set, or a huge number if that size is not meaningful yet.
func (p *Process) group() int {
	if p.Alone || !p.Ready {
		return 1 << 30
	}
	return p.Group
}

// isStuck reports whether p has been out of sync for a long time without progress. A server that its owners are filling
// sees no progress itself.
func (x *exam) isStuck(p *Process) bool {
	const patience = 10 * time.Minute
	l, _ := x.replicas.of(p.Addr)
	advancing := l.Copied > 0 && !l.Stalled()
	return p.Repair.Behind > 0 && p.Repair.Progress > 0 && x.At.Sub(p.Repair.Progress) >= patience && !advancing
}

func stuck(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		why := fmt.Sprintf("%s out of sync, and repair has made no progress for %s", count(p.Repair.Behind, "key range"), about(x.At.Sub(p.Repair.Progress)))
		if i := slices.IndexFunc(p.Troubles, func(t Trouble) bool { return t.Kind == "compared" }); i >= 0 {
			why += fmt.Sprintf("; the last repair with %s failed: %s", p.Troubles[i].Addr, p.Troubles[i].Text)
		}
		return p.found("is out of sync with other replicas", why, p.chord("run a repair now to see the error", "repair")), x.isStuck(p)
	})
}

// failedSalvages is the number of consecutive failures that are reported. Fewer are usually transient.
const failedSalvages = 3

func (t Trouble) isFailingSalvage() bool {
	return t.Kind == SalvageTrouble && t.Count >= failedSalvages
}

func corrupt(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		i := slices.IndexFunc(p.Troubles, Trouble.isFailingSalvage)
		if i >= 0 {
			return p.found("cannot repair the corrupt data on its disk",
				fmt.Sprintf("%d attempts have failed, the last with: %s", p.Troubles[i].Count, p.Troubles[i].Text),
				Step{On: p.machine(), Text: "fix the cause of the error, or replace the disk"}), true
		}
		return p.found("has read corrupt data from its disk",
			count(int(p.Counts.CorruptReads), "failed read")+" since the server started",
			Step{On: p.machine(), Text: "if it happens again, replace the disk"},
			Step{On: p.machine(), Text: "otherwise restart the server to clear this finding, once all replicas are in sync"}), p.Counts.CorruptReads > 0
	})
}

func space(x *exam) []Finding {
	const least = 256 << 20
	return x.each(func(p *Process) (Finding, bool) {
		if p.StoreError != "" {
			return Finding{}, false // the rule "store-refuses" reports this server
		}
		if p.MemoryLimit > 0 {
			f := x.lacksSpace(p, "is close to its memory limit", fmt.Sprintf("records use %s of %s", size(p.MemoryBytes), size(p.MemoryLimit)))
			return f, p.MemoryBytes > p.MemoryLimit/10*9
		}
		why := size(p.FreeBytes) + " free"
		perHour := p.FreeBytesHourAgo - p.FreeBytes
		soon := p.FreeBytesHourAgo >= 0 && perHour*24 > p.FreeBytes
		if soon {
			why += fmt.Sprintf(", down by %s in the last hour", size(perHour))
		}
		what, full := "is low on disk space", p.FreeBytes < max(least, p.DiskBytes/10)
		if !full {
			what = "will run out of disk space within a day at the current rate"
		}
		return x.lacksSpace(p, what, why), p.DiskBytes > 0 && (soon || full)
	})
}

func silent(x *exam) (all []Finding) {
	if x.cutOffViewpoint() {
		return nil
	}
	for i := range x.Processes {
		p := &x.Processes[i]
		if p.State == Alive && p.Error != "" && !p.Hangs && !x.inFault(p.Addr) && x.At.Sub(max(p.Seen, p.Since)) > grace {
			look := p.chord("check whether the server responds locally", "status")
			look.On = p.machine()
			all = append(all, p.found("is alive according to gossip but does not report its status", p.Error, look))
		}
	}
	return all
}

func draining(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		return p.found("is drained", "an operator told it to reject clients", p.chord("accept clients again", "drain --undo")), p.Draining && p.Ready
	})
}
