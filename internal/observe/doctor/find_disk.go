package doctor

import (
	"fmt"
	"slices"
)

// DiskTrouble is the kind of Trouble of a server whose reads or background work fail with errors other than corruption.
const DiskTrouble = "disk"

// recurringErrors is the number of errors that are reported. Fewer are usually transient.
const recurringErrors = 3

func diskErrors(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		i := slices.IndexFunc(p.Troubles, func(t Trouble) bool { return t.Kind == DiskTrouble && t.Count >= recurringErrors })
		if i < 0 {
			return Finding{}, false
		}
		return p.found("has recurring disk errors", fmt.Sprintf("%d operations have failed, the last with: %s", p.Troubles[i].Count, p.Troubles[i].Text),
			Step{On: p.machine(), Text: "fix the cause of the error, or replace the disk"}), true
	})
}

// failed reports whether the server has announced a fatal error, and has not been heard of since.
func (p *Process) failed() bool { return p.State == Stopped && p.Run.Failure != "" }
