package retry

// mutant is a deliberate bug that tests must detect. Only a build with the tag mutants can enable one.
type mutant uint8

const (
	_ mutant = iota
	// unknownForgotten: a sender judges an operation by its latest attempt alone.
	unknownForgotten
	// resendAnew: a sender resends a write that may have been applied under a new request ID.
	resendAnew
)
