package retry

import (
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
)

// Attempts is what a sender knows about the failed attempts of one operation. The zero value is ready to use. After
// each failed attempt, call Fail, and then either Err to give up or Prepare to retry.
type Attempts struct {
	// StayUnknown keeps an outcome unknown when a later attempt fails with kv.ErrCondition. An owner evaluates a
	// condition only after it has looked for the request's earlier attempts, so that error proves that none was applied,
	// and the frontends rely on the proof. The Go client sets StayUnknown, because its OpError.Outcome is documented to
	// combine the outcomes of all attempts.
	StayUnknown bool

	failed int           // number of failed attempts
	tooFew int           // number of attempts that failed for lack of replicas
	maybe  bool          // an attempt may have been applied, and only a response to the same request can tell
	age    time.Duration // of the operation at the first attempt, if the caller's caller was already retrying it
	last   error         // of the latest attempt
}

// Writes reports whether an operation may change a key.
func Writes(op *kv.Op) bool { return op.Kind != kv.OpGet && (op.Kind != kv.OpProgram || op.Floor != 0) }

// ErrUnconfirmed replaces an unknown outcome if the operation only read keys, since nothing can have been applied.
var ErrUnconfirmed = errlike.New(kv.ErrUnreachable, "the owner did not confirm that the keys are unchanged")

// Fail records the error of an attempt, which must match kv.ErrUnknown if the attempt may have been applied. Fail
// reports whether the error is final, so that another attempt cannot help.
func (a *Attempts) Fail(op *kv.Op, err error) (final bool) {
	if a.failed == 0 && op.Retry {
		a.age = op.Age
	}
	if unknownForgotten.on() {
		a.maybe = false
	}
	a.failed++
	a.last = err
	if errors.Is(err, kv.ErrConsistency) && !errors.Is(err, kv.ErrQueued) {
		a.tooFew++
	}
	switch {
	case errors.Is(err, kv.ErrUnknown) && !Writes(op):
		a.last = ErrUnconfirmed
	case errors.Is(err, kv.ErrUnknown):
		a.maybe = true
		return errors.Is(err, kv.ErrForgotten)
	case errors.Is(err, kv.ErrCondition):
		a.maybe = a.maybe && a.StayUnknown
		return true
	case errors.Is(err, kv.ErrInvalid):
		// The outcome stays unknown, because a server can reject a request without looking for its earlier attempts. An
		// owner that cannot run programs does so, and will never look for the receipt.
		if a.maybe && op.Kind == kv.OpProgram {
			a.last = fmt.Errorf("%w: %w", kv.ErrForgotten, err)
		}
		return true
	}
	return false
}

// Unknown reports whether any attempt may have been applied.
func (a *Attempts) Unknown() bool { return a.maybe }

// Err returns the error of the whole operation. It matches kv.ErrUnknown if any attempt may have been applied.
func (a *Attempts) Err() error {
	if a.maybe && !errors.Is(a.last, kv.ErrUnknown) {
		return fmt.Errorf("%w: %w", kv.ErrUnknown, a.last)
	}
	return a.last
}

// Prepare sets op up for its next attempt. Call it right before that attempt, with the time since the first attempt;
// see kv.Elapsed. Prepare calls newID if the operation needs a new request ID.
func (a *Attempts) Prepare(op *kv.Op, elapsed time.Duration, newID func() kv.RequestID) {
	switch {
	case a.maybe && resendAnew.on():
		op.Request = newID()
	case a.maybe || op.Retry:
		op.Again(a.age + elapsed) // so that the owner checks whether an earlier attempt was applied
	case errors.Is(a.last, kv.ErrKeysClosed): // no owner has seen the request, even if an election has failed for lack of space
	case errors.Is(a.last, kv.ErrStoreFull) && op.Kind != kv.OpProgram: // the ID of a program belongs to its kv.Sender
		op.Request = newID() // an owner never accepts a request that it has rejected for lack of space
	}
}
