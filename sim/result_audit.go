package sim

import "fmt"

// audit compares the totals that count the same thing in different places. An error is a bug in the simulator.
func (r *Result) audit() error {
	var sent uint64
	for _, t := range r.Traffic {
		sent += t.Sent
	}
	if sent != r.Totals.Sent.Bytes {
		return fmt.Errorf("sim: the totals disagree: the hosts sent %d bytes, but the messages have %d", sent, r.Totals.Sent.Bytes)
	}
	finished := 0
	for _, t := range []*OpTotals{&r.Totals.Puts, &r.Totals.Gets, &r.Totals.Deletes, &r.Totals.Changes, &r.Totals.Commands} {
		finished += t.Done + t.Failed + t.Unknown
	}
	if r.Peers.Reachable > finished {
		return fmt.Errorf("sim: the totals disagree: %d of %d operations reached a copy", r.Peers.Reachable, finished)
	}
	return nil
}
