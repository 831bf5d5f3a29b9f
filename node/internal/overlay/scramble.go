package overlay

import "github.com/chordkv/chord/ring"

// Scramble overwrites the neighbors of every local node, so that tests can check that the ring converges from any
// state. The nodes react as they would if failures had led to the same state.
func (o *Overlay) Scramble(neighbors func(self ring.Ref) ring.View) {
	for _, n := range o.Nodes {
		v := neighbors(n.Self)
		n.change(func(st *ring.State) bool {
			*st = *ring.NewState(n.Self, o.Config.Successors)
			st.SpaceFingers(o.Config.FingerBase)
			if len(v.Succs) > 0 {
				st.AdoptSuccessor(ring.View{Self: v.Succs[0], Succs: v.Succs[1:]})
				st.ReplacePredecessor(st.Predecessor(), v.Pred)
			}
			return true
		})
	}
}
