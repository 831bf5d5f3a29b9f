package reach

// mutant is a deliberate bug that disables one rule, so that tests can show that they detect the rule's absence.
// Without the build tag `mutants`, the method on always returns false.
type mutant uint8

const (
	_ mutant = iota
	// neverDown: a silent peer is never declared down, so every call to it waits for its own timeout.
	neverDown
	// neverBridge: no other server is asked for a bridge.
	neverBridge
	// admitAll: a server accepts the calls of a peer that it cannot call back.
	admitAll
	// lateStepsCount: time in which this server was paused counts as silence of its peers.
	lateStepsCount
)
