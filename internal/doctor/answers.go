package doctor

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/shell"
)

// did says what a process has done that it never should, by the rule that it broke.
var did = map[string]string{
	"back":    "answered with old data: the key had been changed before",
	"between": "changed a key without regard to an earlier change, which is lost",
	"nowhere": "answered with a value that nobody had written",
	"twice":   "carried out one write twice",
}

// caught is a wrong answer, and who has noticed.
type caught struct {
	WrongAnswer
	by *Process
}

// wrongAnswer finds who has given answers that cannot be right.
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

// blame says that a process has given so many wrong answers, of which one is the last.
func (x *exam) blame(last caught, answers int) Finding {
	f := Finding{Addr: last.Addr, Since: last.At, What: last.Addr + " " + cmp.Or(did[last.Rule], "gave an answer that cannot be right")}
	if p := x.at(last.Addr); p != nil {
		f.Process = p.ID
	}
	if last.File == "" {
		f.Why = last.by.Addr + " has noticed, but could not write its history down"
		f.Do = []Step{last.by.readLog("report it with the log")}
	} else {
		f.Why = fmt.Sprintf("its history is in %s at %s", last.File, last.by.Addr)
		move := "mv " + shell.Quote(last.File) + " ."
		f.Do = []Step{{
			On: last.by.machine(), Command: last.by.byHand(move, "sudo "+move),
			Text: "move the file away, which ends this finding, and report the answer with it; chordsim replay draws what happened",
		}}
	}
	if answers > 1 {
		f.Why += fmt.Sprintf("; %d of its answers were wrong", answers)
	}
	return f
}

// at returns the member at an address; nil if there is none.
func (x *exam) at(addr string) *Process {
	if i := slices.IndexFunc(x.members, func(p *Process) bool { return p.Addr == addr }); i >= 0 {
		return x.members[i]
	}
	return nil
}

// stop is what ends the wrong answers if all are from one process, and the others can serve its keys.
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
		Text: "if it goes on, stop this process: all wrong answers are from it, and others serve its keys",
	}}
}

// unchecked reports whether those who should check the answers of a process do not. One drill can be missed when the ring
// changes.
func (p *Process) unchecked() bool { return p.Check != nil && p.Check.Missed >= 2 }

func unwatched(x *exam) []Finding {
	all := slices.DeleteFunc(slices.Clone(x.members), func(p *Process) bool { return !p.unchecked() })
	if len(all) == 0 {
		return nil
	}
	return []Finding{{
		What: "nobody checks the answers of " + names(all),
		Why: fmt.Sprintf("once an hour a process makes up a wrong answer, to see whether that is noticed: the last %d of %s were not",
			all[0].Check.Missed, all[0].Addr),
		Do: []Step{all[0].readLog("upgrade processes of earlier versions, which cannot check; if there are none, report it with the log")},
	}}
}

// checked says how many answers were checked; empty if nobody tells, or it cannot be relied on.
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
		return " 1 answer checked, and right."
	case wrong == 0:
		return fmt.Sprintf(" %s answers checked, none wrong.", many(answers))
	}
	return fmt.Sprintf(" %s answers checked, %d wrong until now.", many(answers), wrong)
}
