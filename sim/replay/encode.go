package replay

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/chordkv/chord/sim"
)

// recording is the data that web/model.js reads. Times are in microseconds, and a node is an index into IDs.
type recording struct {
	Scenario  string `json:"scenario"`
	Seed      uint64 `json:"seed,string"`
	Checksum  string `json:"checksum"`
	End       int64  `json:"end"`    // of the recording
	RunEnd    int64  `json:"runEnd"` // later than End if the recording reached maxChanges
	Stride    int    `json:"stride"`
	Violation string `json:"violation"` // the check that failed and ended the run

	IDs     []string `json:"ids"` // in ring order
	Servers []string `json:"servers"`
	Tracked []int    `json:"tracked"`

	// Changes holds for each change: the time since the previous change, the node, the field, the number of values,
	// and the values. A node among the values is given as its clockwise distance from the one before it, starting at
	// the changed node, because such distances compress well.
	Changes []int64      `json:"changes"`
	Faults  []faultJSON  `json:"faults"`
	Lookups []lookupJSON `json:"lookups"`
	Total   int          `json:"totalLookups"`
}

type faultJSON struct {
	At   int64  `json:"at"`
	Kind string `json:"kind"`
	Note string `json:"note"`
}

type lookupJSON struct {
	At      int64     `json:"at"`
	End     int64     `json:"end"`
	Key     string    `json:"key"`
	From    int       `json:"from"`
	Owner   int       `json:"owner"` // -1 if the lookup failed
	Outcome string    `json:"outcome"`
	Hops    []hopJSON `json:"hops"`
}

type hopJSON struct {
	Node     int    `json:"node"`
	Via      string `json:"via"`
	End      int64  `json:"end"`
	Answered bool   `json:"answered"`
	Retry    bool   `json:"retry,omitempty"`
}

func (r *Recorder) encode(res *sim.Result) recording {
	out := recording{
		Scenario: res.Scenario.Name, Seed: res.Scenario.Seed, Checksum: fmt.Sprintf("%016x", res.Checksum),
		End: res.End.Microseconds(), RunEnd: res.End.Microseconds(), Stride: r.stride, Total: r.lookups.finished,
	}
	if r.room <= 0 {
		out.End = r.full.Microseconds()
	}
	if res.Violation != nil {
		out.Violation = res.Violation.Error()
	}
	kept := slices.Concat(r.lookups.sample, r.lookups.failures)
	slices.SortFunc(kept, func(a, b *lookup) int { return cmp.Or(cmp.Compare(a.begin, b.begin), a.number-b.number) })
	nodes := r.number(kept)
	for i, m := range nodes {
		out.IDs, out.Servers = append(out.IDs, hex.EncodeToString(m.ref.ID[:])), append(out.Servers, m.ref.Addr)
		if m.tracked {
			out.Tracked = append(out.Tracked, i)
		}
	}
	out.Changes = encodeChanges(r.changes, len(nodes))
	for _, e := range r.faults {
		out.Faults = append(out.Faults, faultJSON{e.At.Microseconds(), e.Kind, e.Note})
	}
	for _, l := range kept {
		out.Lookups = append(out.Lookups, l.encode())
	}
	return out
}

// number returns the nodes that the page includes, in ring order, and sets their indexes.
func (r *Recorder) number(kept []*lookup) []*member {
	for _, l := range kept {
		l.from.needed = true
		if l.owner != nil {
			l.owner.needed = true
		}
		for _, h := range l.hops {
			h.node.needed = true
		}
	}
	var nodes []*member
	for _, m := range r.all {
		if m.needed {
			nodes = append(nodes, m)
		}
	}
	slices.SortFunc(nodes, func(a, b *member) int {
		return cmp.Or(a.ref.ID.Compare(b.ref.ID), cmp.Compare(a.ref.Addr, b.ref.Addr))
	})
	for i, m := range nodes {
		m.index = i
	}
	return nodes
}

func encodeChanges(changes []change, nodes int) (out []int64) {
	var last int64
	for _, c := range changes {
		if !c.node.needed {
			continue
		}
		at := c.at.Microseconds()
		out, last = append(out, at-last, int64(c.node.index), int64(c.field)), at
		if c.field == fieldStatus {
			out = append(out, 1, int64(c.status))
			continue
		}
		out = append(out, int64(len(c.nodes)))
		previous := c.node
		for _, m := range c.nodes {
			out, previous = append(out, int64((m.index-previous.index+nodes)%nodes)), m
		}
	}
	return out
}

func (l *lookup) encode() lookupJSON {
	out := lookupJSON{
		At: l.begin.Microseconds(), End: l.end.Microseconds(), Key: hex.EncodeToString(l.key[:]),
		From: l.from.index, Owner: -1, Outcome: l.outcome.String(),
	}
	if l.owner != nil {
		out.Owner = l.owner.index
	}
	for _, h := range l.hops {
		out.Hops = append(out.Hops, hopJSON{h.node.index, h.via.String(), h.end.Microseconds(), h.answered, h.retry})
	}
	return out
}
