package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// found is a finding about one process.
func (p *Process) found(what, why string, do ...Step) Finding {
	return Finding{Process: p.ID, Addr: p.Addr, What: p.Addr + " " + what, Why: why, Do: do}
}

// each returns what there is to say about members, one by one.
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
		return p.found("has lost records, and no other copy has replaced them yet",
			fmt.Sprintf("%s of its keys were cut out because their blocks on disk were damaged", count(int(p.Counts.LostStretches), "stretch")),
			Step{Text: "start the processes that are missing; without other copies, restore a backup"}), p.Counts.LostStretches > 0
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
		f := p.found("refuses writes", p.StoreError, p.addCapacity())
		if full <= p.Replicas-p.WriteQuorum && len(x.members)-full >= p.WriteQuorum { // any key has a quorum with room
			f = p.found("has no room", p.StoreError+"; others own its keys as long as they have room", p.addCapacity())
		}
		if p.MemoryLimit > 0 {
			f.Doc = fullMemory
		}
		return f, p.StoreError != ""
	})
}

func slowStore(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		look := Step{On: p.machine(), Text: "find out what else uses the disk, and replace it if nothing does"}
		return p.found("has a slow disk", p.SlowStore+"; others own its keys as long as their disks are quicker", look), p.SlowStore != ""
	})
}

// fullMemory is the section about processes that keep their records in memory.
const fullMemory = "full-memory"

func (p *Process) addCapacity() Step {
	if p.MemoryLimit > 0 {
		return Step{Text: "delete keys, or start one more process on another machine"}
	}
	return Step{On: p.machine(), Text: "free space on the disk of its data, or start one more process elsewhere"}
}

func notJoined(x *exam) []Finding {
	patience := time.Minute // to find its place beside others
	if !x.serving() {
		patience = grace
	}
	return x.each(func(p *Process) (Finding, bool) {
		outside := !p.Ready && !p.Draining && p.Repair.Comparing == 0 && x.At.Sub(p.Started) > patience
		return p.found("is not in the ring", "it has been up for "+about(x.At.Sub(p.Started))+", and has no place yet",
			p.readLog("its log says which it has tried to reach, and what to do if they are gone for good")), outside
	})
}

func bug(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		var why []string
		if i := slices.IndexFunc(p.Troubles, func(t Trouble) bool { return t.Kind == "violation" }); i >= 0 {
			why = append(why, "an invariant is broken: "+p.Troubles[i].Text)
		}
		if p.Counts.Panics > 0 {
			why = append(why, count(int(p.Counts.Panics), "call")+" ended in a panic")
		}
		if p.Counts.TreeErrors > 0 && p.Counts.CorruptReads == 0 {
			why = append(why, "the hash tree of its records was wrong")
		}
		return p.found("has a bug, or meets a hostile process", strings.Join(why, "; "), p.readLog("report it with the log")), len(why) > 0
	})
}

func away(x *exam) (all []Finding) {
	holding, blocking := x.holding(), x.blocking()
	for _, p := range x.away {
		if !x.awaited(p) || slices.Contains(blocking, p.Addr) {
			continue // gone, below, or closed, above
		}
		f := p.absent()
		if x.refusing() {
			f.Severity = Now
			f.Why += "; some keys are refused, because W or R (--write-quorum, --read-quorum) wants more of their processes than are there"
		}
		switch {
		case len(x.members) < x.members[0].Replicas:
			f.Do = append(f.Do, x.more(x.members[0], 1)...)
			last := &f.Do[len(f.Do)-1]
			last.Text = "if it is gone for good, " + last.Text
		case len(holding) > 0:
			f.Do = append(f.Do, forEach("if it is gone for good, make its copies now", "repair", holding))
		}
		all = append(all, f)
	}
	return all
}

// holding returns the processes that do not make copies again yet, because who has them may come back.
func (x *exam) holding() (all []*Process) {
	for _, p := range x.members {
		if p.Repair.Held > 0 {
			all = append(all, p)
		}
	}
	return all
}

// absent says that a process is away.
func (p *Process) absent() Finding {
	what, why := "does not answer", "nothing listens there, or its machine cannot be reached"
	switch {
	case p.Hangs:
		why = "its port takes connections, but no call is answered: the program or its disk stands still"
	case p.State == Stopped:
		what, why = "has stopped", "it said so, and kept what it has"
	}
	f := p.found(what, why, p.restart())
	if f.Since = p.Since; p.State == Alive {
		f.Since = p.Seen
	}
	return f
}

func gone(x *exam) (all []Finding) {
	for _, p := range x.away {
		if !x.awaited(p) && !slices.Contains(x.blocking(), p.Addr) {
			f := p.absent()
			f.Why += "; its keys have all their copies again"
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
	few := least.group()
	if len(x.away) > 0 { // which is why, then
		return nil
	}
	if held := x.held(); held > 0 { // for a process that was replaced by an empty one
		f := Finding{What: "some keys have a copy less", Why: "who had it may come back, so it is not made again yet, for " + about(held) + " more"}
		f.Do = []Step{forEach("if it is gone for good, make the copies now", "repair", x.holding())}
		return []Finding{f}
	}
	if few >= least.Replicas {
		return nil
	}
	return []Finding{{
		What: fmt.Sprintf("some keys are on %s, not %d", count(few, "process"), least.Replicas),
		Why:  fmt.Sprintf("%s knows no other process that could keep a copy", least.Addr),
		Do:   x.more(least, least.Replicas-few),
	}}
}

// more says how to have more processes.
func (x *exam) more(member *Process, missing int) []Step {
	start := fmt.Sprintf("start %s with --join %s", count(missing, "more process"), member.Addr)
	if !x.Encrypted {
		return []Step{{Text: start}}
	}
	return []Step{
		{On: member.machine(), Text: "get a token for the ring, which is encrypted", Command: "sudo chordd token" + member.dataFlag()},
		{Text: start + ", and with the token as CHORDD_TOKEN"},
	}
}

// group returns on how many processes keys are at least, as far as that says anything.
func (p *Process) group() int {
	if p.Alone || !p.Ready {
		return 1 << 30
	}
	return p.Group
}

func stuck(x *exam) []Finding {
	const patience = 10 * time.Minute
	return x.each(func(p *Process) (Finding, bool) {
		why := fmt.Sprintf("%s of its keys behind, and no progress for %s", count(p.Repair.Behind, "stretch"), about(x.At.Sub(p.Repair.Progress)))
		if i := slices.IndexFunc(p.Troubles, func(t Trouble) bool { return t.Kind == "compared" }); i >= 0 {
			why += fmt.Sprintf("; with %s: %s", p.Troubles[i].Addr, p.Troubles[i].Text)
		}
		return p.found("has copies that differ from others", why, p.chord("compare them now, and see what fails", "repair")),
			p.Repair.Behind > 0 && p.Repair.Progress > 0 && x.At.Sub(p.Repair.Progress) >= patience
	})
}

func cut(x *exam) (all []Finding) {
	const often, recent = 3, 30 * time.Second
	for _, peer := range x.members {
		var from []*Process
		var last Trouble
		for _, p := range x.members {
			for _, t := range p.Troubles {
				if t.Addr != peer.Addr || t.Count < often || x.At.Sub(t.Last) > recent {
					continue
				}
				if t.Kind == "unreachable" && t.Last.Sub(max(peer.Since, peer.Started)) > grace && peer.Error == "" { // and not of when it was away
					from, last = append(from, p), t
				}
			}
		}
		if len(from) > 0 {
			look := peer.chord("see there whether it is reached", "status")
			look.On = from[0].machine()
			all = append(all, peer.found("is not reached by "+names(from)+", though it is there", last.Text, look))
		}
	}
	return all
}

func corrupt(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		return p.found("has a disk that returns other bytes than were written",
			count(int(p.Counts.CorruptReads), "damaged block")+" since it was started",
			Step{On: p.machine(), Text: "if it happens again, replace the disk"}), p.Counts.CorruptReads > 0
	})
}

func space(x *exam) []Finding {
	const least = 256 << 20
	return x.each(func(p *Process) (Finding, bool) {
		if p.StoreError != "" {
			return Finding{}, false // which says it
		}
		if p.MemoryLimit > 0 {
			f := p.found("has little room for records left", fmt.Sprintf("%s of %s are used", size(p.MemoryBytes), size(p.MemoryLimit)), p.addCapacity())
			f.Doc = fullMemory
			return f, p.MemoryBytes > p.MemoryLimit/10*9
		}
		why := size(p.FreeBytes) + " are free"
		perHour := p.FreeBytesHourAgo - p.FreeBytes
		soon := p.FreeBytesHourAgo >= 0 && perHour*24 > p.FreeBytes
		if soon {
			why += fmt.Sprintf(", %s less than an hour ago", size(perHour))
		}
		what, full := "has a disk that is nearly full", p.FreeBytes < max(least, p.DiskBytes/10)
		if !full {
			what = "has a disk that will be full within a day if that goes on"
		}
		return p.found(what, why, p.addCapacity()), p.DiskBytes > 0 && (soon || full)
	})
}

func silent(x *exam) (all []Finding) {
	for i := range x.Processes {
		p := &x.Processes[i]
		if p.State == Alive && p.Error != "" && !p.Hangs && x.At.Sub(max(p.Seen, p.Since)) > grace {
			look := p.chord("see whether it answers where it runs", "status")
			look.On = p.machine()
			all = append(all, p.found("does not say how it is, though others hear of it", p.Error, look))
		}
	}
	return all
}

func draining(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		return p.found("refuses clients", "an operator has told it to", p.chord("make it take clients again", "drain --undo")), p.Draining && p.Ready
	})
}

func mixed(x *exam) (all []Finding) {
	for _, kind := range []struct {
		name string
		of   func(p *Process) string
	}{
		{"versions", func(p *Process) string { return p.Version }},
		{"copies and quorums", func(p *Process) string { return fmt.Sprintf("%d/%d/%d", p.Replicas, p.WriteQuorum, p.ReadQuorum) }},
		{"limits", func(p *Process) string {
			return fmt.Sprintf("keys of %d and values of %d bytes", p.MaxKeyBytes, p.MaxValueBytes)
		}},
	} {
		for _, p := range x.members {
			if first := x.members[0]; kind.of(p) != kind.of(first) {
				all = append(all, Finding{
					What: "processes have different " + kind.name,
					Why:  fmt.Sprintf("%s has %s, %s has %s", first.Addr, kind.of(first), p.Addr, kind.of(p)),
					Do:   []Step{{Text: "restart those that differ, one after the other, with the same program and settings"}},
				})
				break
			}
		}
	}
	return all
}
