package ring

// A mutant is a deliberate bug that removes one safeguard from State. Tests enable each mutant to show that the ring's
// checks detect it. Without the build tag `mutants`, the method on always returns false, and the compiler removes the
// mutants' code.
type mutant uint8

const (
	_ mutant = iota
	// mutantAdoptAny: AdoptSuccessor accepts any node, even one beyond the current successor.
	mutantAdoptAny
	// mutantDropAny: DropSuccessor drops the first successor, even if a different node was found dead.
	mutantDropAny
	// mutantAdoptBare: a successor is adopted without its list.
	mutantAdoptBare
	// mutantJoinAnywhere: Join accepts any member as the predecessor.
	mutantJoinAnywhere
	// mutantPredecessorAny: AdoptPredecessor also adopts a node that is farther away than the current predecessor.
	mutantPredecessorAny
	// mutantPredecessorUnset: a dead predecessor is forgotten instead of replaced.
	mutantPredecessorUnset
	// mutantPredecessorKept: a dead predecessor is never replaced.
	mutantPredecessorKept
)
