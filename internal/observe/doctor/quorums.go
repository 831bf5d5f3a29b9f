package doctor

import (
	"fmt"
	"slices"
)

// SmallQuorums describes the consequence of a write or read quorum that is not a majority of the replicas. It returns
// "" if both are majorities.
func SmallQuorums(replicas, write, read int) string {
	switch {
	case 2*write <= replicas:
		return "keys are not linearizable, and one server failure can lose an acknowledged write"
	case 2*read <= replicas:
		return "keys are not linearizable: reads may miss the latest write"
	}
	return ""
}

func smallQuorums(x *exam) []Finding {
	small := slices.DeleteFunc(slices.Clone(x.members), func(p *Process) bool { return SmallQuorums(p.Replicas, p.WriteQuorum, p.ReadQuorum) == "" })
	if len(small) == 0 {
		return nil
	}
	p := slices.MinFunc(small, func(a, b *Process) int { return a.WriteQuorum - b.WriteQuorum })
	most := p.Replicas/2 + 1
	return []Finding{{
		What: SmallQuorums(p.Replicas, p.WriteQuorum, p.ReadQuorum),
		Why: fmt.Sprintf("on %s the write quorum is %d and the read quorum is %d, but a majority of %d replicas is %d",
			names(small), p.WriteQuorum, p.ReadQuorum, p.Replicas, most),
		Do: []Step{{Text: fmt.Sprintf("restart those servers one at a time with --write-quorum %d --read-quorum %d", most, most)}},
	}}
}
