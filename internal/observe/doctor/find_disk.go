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

// DeletedTrouble is the kind of Trouble of a running server whose files were deleted. Count is the number of files, and
// Text is the path of the first.
const DeletedTrouble = "deleted"

func deletedFiles(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		i := slices.IndexFunc(p.Troubles, func(t Trouble) bool { return t.Kind == DeletedTrouble })
		if i < 0 {
			return Finding{}, false
		}
		files := p.Troubles[i].Text
		if more := int(p.Troubles[i].Count) - 1; more > 0 {
			files += " and " + count(more, "other file")
		}
		return p.found("is missing files that it needs to restart", "another program has deleted or moved "+files+"; the server can read such files only while it has them open",
			p.chord("if no other server has its keys, keep it running and export them now", "export rescued.jsonl"),
			Step{On: p.machine(), Text: "then put the files back, or restart the server and follow the advice in its error message"}), true
	})
}

// failed reports whether the server has announced a fatal error, and has not been heard of since.
func (p *Process) failed() bool { return p.State == Stopped && p.Run.Failure != "" }
