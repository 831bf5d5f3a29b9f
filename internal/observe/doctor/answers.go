package doctor

import (
	"cmp"
	"fmt"
	"slices"
)

// did describes a wrong response, by the consistency rule that it broke.
var did = map[string]string{
	"back":    "served a stale read",
	"between": "lost an update: one write to a key ignored an earlier write",
	"nowhere": "returned a value that was never written",
	"twice":   "applied a write twice",
}

// caught is a wrong response and the server that detected it.
type caught struct {
	WrongAnswer
	by *Process
}

// wrongAnswer finds the servers whose responses failed the self-check.
func wrongAnswer(x *exam) (all []Finding) {
	var every []caught
	for _, p := range x.members {
		if p.Check != nil {
			for _, w := range p.Check.Latest {
				every = append(every, caught{w, p})
			}
		}
	}
	slices.SortStableFunc(every, func(a, b caught) int { return cmp.Compare(b.At, a.At) })
	for len(every) > 0 {
		last, before := every[0], len(every)
		every = slices.DeleteFunc(every, func(c caught) bool { return c.Addr == last.Addr })
		own := before - len(every)
		all = append(all, x.blame(last, own))
	}
	if len(all) == 1 {
		all[0].Do = append(x.stop(all[0].Addr), all[0].Do...)
	}
	return all
}

// blame returns the finding for one server, given its latest wrong response and how many there were.
func (x *exam) blame(last caught, answers int) Finding {
	f := Finding{Addr: last.Addr, Since: last.At, What: last.Addr + " " + cmp.Or(did[last.Rule], "returned an inconsistent response")}
	if p := x.at(last.Addr); p != nil {
		f.Process = p.ID
	}
	if last.File == "" {
		f.Why = last.by.Addr + " detected it, but could not save the key's history"
		f.Do = []Step{last.by.readLog(reportBug)}
	} else {
		f.Why = fmt.Sprintf("the key's history is saved in %s on %s", last.File, last.by.Addr)
		move := "mv " + last.by.shell().Quote(last.File) + " ."
		f.Do = []Step{{
			On: last.by.machine(), Command: last.by.byHand(move, "sudo "+move),
			Text: "move the file to clear this finding, and attach it to a bug report; to view the history, run chordsim replay on the file",
		}}
	}
	if answers > 1 {
		f.Why += fmt.Sprintf("; %s returned %d wrong responses", last.Addr, answers)
	}
	return f
}

// at returns the live server at addr, or nil.
func (x *exam) at(addr string) *Process {
	if i := slices.IndexFunc(x.members, func(p *Process) bool { return p.Addr == addr }); i >= 0 {
		return x.members[i]
	}
	return nil
}

// stop advises stopping the server at addr, provided that the other servers still have a quorum without it.
func (x *exam) stop(addr string) []Step {
	p := x.at(addr)
	if p == nil {
		return nil
	}
	quorum := max(p.WriteQuorum, p.ReadQuorum)
	if len(x.away) >= p.Replicas-quorum || len(x.members) <= quorum {
		return nil
	}
	return []Step{{
		On: p.machine(), Command: p.byHand(fmt.Sprintf("kill %d", p.Run.PID), "sudo systemctl stop "+p.unit()),
		Text: "if it happens again, stop this server: it returned all the wrong responses, and other servers can serve its keys",
	}}
}

// unchecked reports whether the self-check has stopped covering p. One missed drill does not count, because a
// membership change can cause that.
func (p *Process) unchecked() bool { return p.Check != nil && p.Check.Missed >= 2 }

func unwatched(x *exam) []Finding {
	all := slices.DeleteFunc(slices.Clone(x.members), func(p *Process) bool { return !p.unchecked() })
	if len(all) == 0 {
		return nil
	}
	return []Finding{{
		What: "the self-check is not working for " + names(all),
		Why: fmt.Sprintf("each server tests the check hourly with a fake wrong response; the last %d tests by %s went undetected",
			all[0].Check.Missed, all[0].Addr),
		Do: []Step{all[0].readLog("upgrade any servers that are too old to run the check; if there are none, " + reportBug)},
	}}
}

// checked summarizes the self-check. It returns "" if no response was checked or the check is not working.
func (x *exam) checked() string {
	answers, wrong := uint64(0), uint64(0)
	for _, p := range x.members {
		if p.unchecked() {
			return ""
		}
		if p.Check != nil {
			answers, wrong = answers+p.Check.Answers, wrong+p.Check.Wrong
		}
	}
	switch {
	case answers == 0:
		return ""
	case answers == 1 && wrong == 0:
		return " 1 response checked for consistency, none wrong."
	case wrong == 0:
		return fmt.Sprintf(" %s responses checked for consistency, none wrong.", many(answers))
	}
	return fmt.Sprintf(" %s responses checked for consistency, %d wrong.", many(answers), wrong)
}
