package ring

// FingerRows is the number of rows in the finger table of [ToN] section IV-D: one for each bit of an identifier.
const FingerRows = 8 * len(ID{})

// FingerStart returns the start of row i of the finger table of the node n, which is n + 2^(i-1). Rows count from 1.
// The interval of row i ends before the start of row i+1, so FingerStart(n, FingerRows+1) is n.
func FingerStart(n ID, i int) ID {
	if i > FingerRows {
		return n
	}
	return n.Add(PowerOfTwo(i - 1))
}

// FingerSource says which part of a node's routing state fills a row of its finger table.
type FingerSource string

// The sources of a row.
const (
	FromSuccessors FingerSource = "successor" // the successor list reaches the row's start
	FromFingers    FingerSource = "finger"    // a finger that fix_fingers has looked up
	FromSelf       FingerSource = "self"      // the row's start lies in the node's own key range
	FromNowhere    FingerSource = "missing"   // fix_fingers has yet to fill the row
)

// FingerRun is a run of consecutive rows of a finger table that have the same node.
type FingerRun struct {
	First, Last int // the rows, counting from 1
	Node        Ref // zero if Source is FromNowhere
	Source      FingerSource
}

// FingerTable returns the finger table of a node as [ToN] presents it, given the node's view and the result of
// [State.Fingers]. The runs cover all FingerRows rows in order.
//
// A State stores neither repeated fingers nor those that its successor list covers. Each row therefore gets the first
// node at or after its start among those that the node knows. In a converged ring without proximity selection, that
// is the successor of the start.
func FingerTable(v View, fingers []Ref) []FingerRun {
	var runs []FingerRun
	for i := 1; i <= FingerRows; i++ {
		node, source := fingerAt(v, fingers, FingerStart(v.Self.ID, i))
		if last := len(runs) - 1; last >= 0 && runs[last].Node == node && runs[last].Source == source {
			runs[last].Last = i
		} else {
			runs = append(runs, FingerRun{First: i, Last: i, Node: node, Source: source})
		}
	}
	return runs
}

// fingerAt returns the first known node at or after start.
func fingerAt(v View, fingers []Ref, start ID) (Ref, FingerSource) {
	for _, r := range v.Succs {
		if (Arc{After: v.Self.ID, Through: r.ID}).Contains(start) {
			return r, FromSuccessors
		}
	}
	for _, r := range fingers {
		if (Arc{After: v.Self.ID, Through: r.ID}).Contains(start) {
			return r, FromFingers
		}
	}
	if !v.Pred.IsZero() && v.Arc().Contains(start) {
		return v.Self, FromSelf
	}
	return Ref{}, FromNowhere
}
