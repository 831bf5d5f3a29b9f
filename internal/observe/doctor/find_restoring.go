package doctor

import "slices"

// restoring reports an unfinished restore. The servers cannot tell whether its client is still running.
func restoring(x *exam) []Finding {
	refusing := slices.DeleteFunc(slices.Clone(x.members), func(p *Process) bool { return !p.Restoring })
	if len(refusing) == 0 {
		return nil
	}
	return []Finding{{
		What: "the ring is being restored from a snapshot",
		Why:  "until the restore is complete, clients are refused by " + names(refusing),
		Do: []Step{
			{Text: `wait for "chord snapshot restore" or "chord import --bulk" to finish; if it was interrupted, run it again with the same input`},
		},
	}}
}
