package dash

import (
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// fingerRun is a run of finger table rows that have the same node. Together they cover the interval [Start, End).
type fingerRun struct {
	First  int               `json:"first"`
	Last   int               `json:"last"`
	Start  string            `json:"start"`
	End    string            `json:"end"`
	Node   *ref              `json:"node"` // null if the rows are missing
	Source ring.FingerSource `json:"source"`
}

// fingerTableOf returns the table that "chord fingers" prints. It is empty until the virtual node has joined a ring.
func fingerTableOf(n *chordv1.NodeStatus) []fingerRun {
	v := ring.View{Self: ringRef(n.GetSelf()), Pred: ringRef(n.GetPredecessor()), Succs: ringRefs(n.GetSuccessors())}
	runs := []fingerRun{}
	if !n.GetServing() && v.Pred == v.Self {
		return runs
	}
	for _, r := range ring.FingerTable(v, ringRefs(n.GetFingers())) {
		run := fingerRun{
			First: r.First, Last: r.Last, Source: r.Source,
			Start: ring.FingerStart(v.Self.ID, r.First).String(), End: ring.FingerStart(v.Self.ID, r.Last+1).String(),
		}
		if !r.Node.IsZero() {
			run.Node = &ref{r.Node.ID.String(), r.Node.Addr}
		}
		runs = append(runs, run)
	}
	return runs
}

func ringRef(m *chordv1.Ref) ring.Ref {
	r := ring.Ref{Addr: m.GetAddr()}
	copy(r.ID[:], m.GetId())
	return r
}

func ringRefs(all []*chordv1.Ref) []ring.Ref {
	refs := make([]ring.Ref, len(all))
	for i, m := range all {
		refs[i] = ringRef(m)
	}
	return refs
}
