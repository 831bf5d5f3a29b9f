package conflict

// Mutant is a deliberate bug that disables one rule, so that tests can show that they detect the rule's absence. Without
// the build tag `mutants`, the method On always returns false.
type Mutant string

// Each comment describes the faulty behavior.
const (
	SharedNever       Mutant = "shared-never"        // a peer copies its conflicts to the ring only when it leaves
	LeaveUnchecked    Mutant = "leave-unchecked"     // a peer leaves although the ring lacks its conflicts
	DiscardUnnoticed  Mutant = "discard-unnoticed"   // a peer stores a conflict again that was discarded in the ring
	DiscardLocal      Mutant = "discard-local"       // the ring keeps the conflicts that their keeper has discarded
	DiscardDuringCopy Mutant = "discard-during-copy" // a keeper's discard does not wait for a copy that is in progress
)
