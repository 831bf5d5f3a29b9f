package client

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/node"
)

// Outcome reports whether a failed write may have taken effect.
type Outcome uint8

// The outcomes of a failed operation. A failed read is always NotApplied.
const (
	NotApplied     Outcome = iota // the operation changed nothing on any server
	OutcomeUnknown                // the write may take effect, now or later; a retry with the same request ID is safe
)

func (o Outcome) String() string {
	return [...]string{"not applied", "outcome unknown", "invalid"}[min(o, OutcomeUnknown+1)]
}

// OpError is the error type of Client operations. It wraps the error of the last attempt. An OpError matches
// node.ErrUnknown if and only if its Outcome is OutcomeUnknown.
type OpError struct {
	Op        string        // the operation, such as `put "hello"`
	Write     bool          // whether the operation is a write; Outcome is meaningful only for writes
	Outcome   Outcome       // combined outcome of all attempts
	Attempted []string      // distinct server addresses, in order of first attempt; empty if nothing was sent
	Attempts  int           // number of RPCs made
	Elapsed   time.Duration // time since the operation began
	Retryable bool          // whether the same operation may succeed later
	Err       error         // error of the last attempt

	postponed bool // the key is unavailable, and DoAll will execute the operation again later
}

// Error describes the operation, its outcome, the cause, the servers tried and the elapsed time.
func (e *OpError) Error() string {
	var b strings.Builder
	b.WriteString(e.Op)
	if e.Write {
		fmt.Fprintf(&b, ": %v", e.Outcome)
	}
	b.WriteString(": ")
	b.WriteString(strings.ReplaceAll(e.Err.Error(), "\n", "; "))
	switch {
	case e.Attempts == 1:
		fmt.Fprintf(&b, " (tried %s for %v)", e.Attempted[0], round(e.Elapsed))
	case e.Attempts > 1:
		fmt.Fprintf(&b, " (%d attempts at %s in %v)", e.Attempts, shorten(e.Attempted), round(e.Elapsed))
	}
	return b.String()
}

// attempt counts an attempt at a server.
func (e *OpError) attempt(addr string) {
	e.Attempts++
	if !slices.Contains(e.Attempted, addr) {
		e.Attempted = append(e.Attempted, addr)
	}
}

// Unwrap returns the cause and, if the write may have been applied, node.ErrUnknown.
func (e *OpError) Unwrap() []error {
	if e.Outcome == OutcomeUnknown {
		return []error{e.Err, node.ErrUnknown}
	}
	return []error{e.Err}
}

// maxShown limits the number of addresses in an error message. OpError.Attempted has all of them.
const maxShown = 5

func shorten(addrs []string) string {
	if len(addrs) <= maxShown {
		return strings.Join(addrs, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(addrs[:maxShown], ", "), len(addrs)-maxShown)
}

// round rounds a duration to about three significant digits for display.
func round(d time.Duration) time.Duration {
	switch {
	case d > time.Second:
		return d.Round(10 * time.Millisecond)
	case d > time.Millisecond:
		return d.Round(10 * time.Microsecond)
	}
	return d
}
