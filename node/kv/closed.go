package kv

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/chordkv/chord/ring"
)

// ClosedError reports that a key range is unavailable. The range has no owner, because too few of its replicas are
// available to elect one.
//
// A ClosedError always matches ErrConsistency. It normally matches ErrKeysClosed too. It does not match ErrKeysClosed
// if the range is merely waiting for an election that another node is running.
type ClosedError struct {
	Arc  ring.Arc // the unavailable key range
	Keep []Member // the range's replica set; empty if no responding server knows the replica set
	// Missed lists the replicas that did not take part in the election of the range's owner. All of them also appear in
	// the Keep field.
	Missed []Member
	// Damaged lists the replicas that responded, but do not count because they have lost records in the range to
	// corruption. All of them also appear in the Keep field.
	Damaged []Member
	// Err explains why the replicas in the Missed field did not take part in the election.
	Err error

	// Opens is the time left until the range becomes available again without a quorum. At that point, the surviving
	// replicas stop waiting for the missing replicas and elect an owner; see Config.ForgetDead. If Opens is 0, the
	// range stays unavailable until a quorum is back.
	Opens time.Duration
}

func (e *ClosedError) Error() string {
	if len(e.Keep) == 0 {
		return fmt.Sprintf("no quorum: none of the servers that responded knows the replica set of key range %v", e.Arc)
	}
	if len(e.Damaged) > 0 {
		return fmt.Sprintf("no quorum: too few intact replicas of these keys are available, because %s affected by disk corruption", anyOf(e.Damaged, len(e.Damaged)))
	}
	var b strings.Builder
	b.WriteString("no quorum")
	if needed := len(e.Missed) - (len(e.Keep)-1)/2; needed > 0 {
		fmt.Fprintf(&b, " until %s back", anyOf(e.Missed, needed))
		if e.Opens > 0 {
			fmt.Fprintf(&b, ", or for at most %v", e.Opens.Round(time.Second))
		}
	}
	fmt.Fprintf(&b, ": too few of the %d replicas of these keys are available", len(e.Keep))
	// The text above already implies that the servers are unreachable. Add the cause only if it is a different one, such
	// as a running server with an outdated disk.
	if e.Err != nil && (!errors.Is(e.Err, ErrUnreachable) || errors.Is(e.Err, ErrNotFilled)) {
		fmt.Fprintf(&b, "; %s", strings.ReplaceAll(e.Err.Error(), "\n", "; "))
	}
	return b.String()
}

// anyOf returns the subject and verb of a clause about any needed servers out of members, such as "a or b is".
func anyOf(members []Member, needed int) string {
	addrs := make([]string, len(members))
	for i, m := range members {
		addrs[i] = m.Addr
	}
	last := len(addrs) - 1
	switch {
	case last == 0:
		return addrs[0] + " is"
	case needed == 1:
		return strings.Join(addrs[:last], ", ") + " or " + addrs[last] + " is"
	case needed > last:
		return strings.Join(addrs[:last], ", ") + " and " + addrs[last] + " are"
	}
	return fmt.Sprintf("%d of %s are", needed, strings.Join(addrs, ", "))
}

// Unwrap returns ErrConsistency and e.Err.
func (e *ClosedError) Unwrap() []error { return []error{ErrConsistency, e.Err} }

// Is reports whether target is ErrKeysClosed. However, Is returns false if the range is merely waiting for an election
// that another node is running.
func (e *ClosedError) Is(target error) bool {
	return target == ErrKeysClosed && !errors.Is(e.Err, ErrSuperseded)
}
