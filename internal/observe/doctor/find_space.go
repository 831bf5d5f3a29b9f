package doctor

import (
	"fmt"
	"time"
)

// lacksSpace returns a finding about a store that is full or nearly full, with advice that fits what fills the store.
func (x *exam) lacksSpace(p *Process, what, why string) Finding {
	t, used := p.Tombstones, max(p.MemoryBytes, p.DiskBytes)
	// Each delete leaves another tombstone, so deleting keys helps only if values take most of the space.
	mostly := t.Bytes > used/2
	var steps []Step
	if t.Bytes > used/10 {
		why += "; " + p.tombstoneUsage()
		steps = x.shedTombstones(p)
	}
	switch {
	case p.MemoryLimit == 0:
		steps = append(steps, Step{On: p.machine(), Text: "free up space on the data disk, or add a server on another machine"})
	case mostly:
		steps = append(steps, Step{Text: "raise --max-memory if the machine has memory to spare, or add a server on another machine"})
	default:
		steps = append([]Step{{Text: "delete keys, or add a server on another machine"}}, steps...)
	}
	f := p.found(what, why, steps...)
	if p.MemoryLimit > 0 {
		f.Doc = fullMemory
	}
	return f
}

func (p *Process) tombstoneUsage() string {
	text := "tombstones of deleted and expired keys take "
	if p.MemoryLimit == 0 {
		return text + "about " + size(p.Tombstones.Bytes) + " before compression"
	}
	return text + size(p.Tombstones.Bytes)
}

// shedTombstones returns the steps that make a server keep fewer tombstones.
func (x *exam) shedTombstones(p *Process) (steps []Step) {
	if len(x.away) > 0 {
		steps = append(steps, Step{Text: "start the servers that are down, because a tombstone is purged only when all of its replicas respond"})
	}
	t := p.Tombstones
	grace := time.Duration(t.GraceMS) * time.Millisecond
	text := fmt.Sprintf("wait for the tombstones to be purged, which happens after %v", grace)
	switch {
	case t.GraceMS != t.ConfiguredGraceMS:
		text = "upgrade all servers and give them the same --tombstone-grace, because another server makes this one keep tombstones longer"
	case grace == 0:
		text = "remove --tombstone-grace 0 from all servers, because it keeps tombstones forever"
	case grace > shortestGrace:
		text += ", or lower --tombstone-grace on all servers"
	}
	return append(steps, Step{Text: text})
}

// shortestGrace is the tombstone grace period below which late retries become a risk.
const shortestGrace = time.Minute
