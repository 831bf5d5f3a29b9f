package e2e

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// disruption is what clients saw during a period.
type disruption struct {
	gap    time.Duration // the longest time from the start of a command to the same client's next success
	errors []error
}

// disruption returns what the clients of the given servers saw between two times.
func (tr *traffic) disruption(servers []*chordd, since, until time.Time) (all disruption) {
	for w, history := range tr.histories(servers) {
		all = all.and(disruptionOf(w.server.name, history, since, until))
	}
	return all
}

// disruptionOf evaluates the commands of one client. A gap that extends beyond the period counts only with its part
// inside the period. An error belongs to the period in which it arrived.
func disruptionOf(server string, history []exchange, since, until time.Time) (d disruption) {
	var waiting time.Time // the start of the current gap; zero after a success
	for _, e := range history {
		inFlight := e.ended.IsZero() || e.ended.After(until)
		if e.began.After(until) || !inFlight && e.ended.Before(since) {
			continue
		}
		if waiting.IsZero() {
			waiting = slices.MaxFunc([]time.Time{e.began, since}, time.Time.Compare)
		}
		if inFlight {
			d.gap = max(d.gap, until.Sub(waiting))
			break
		}
		d.gap = max(d.gap, e.ended.Sub(waiting))
		if e.err == nil {
			waiting = time.Time{}
			continue
		}
		d.errors = append(d.errors, fmt.Errorf("%s at %s, from %+.2f s to %+.2f s: %w",
			e.command, server, e.began.Sub(since).Seconds(), e.ended.Sub(since).Seconds(), e.err))
	}
	return d
}

// and combines what two clients saw, or two trials.
func (d disruption) and(other disruption) disruption {
	return disruption{max(d.gap, other.gap), slices.Concat(d.errors, other.errors)}
}

func (d disruption) String() string {
	text := fmt.Sprintf("a gap of %.2f s and %d errors", d.gap.Seconds(), len(d.errors))
	if len(d.errors) > 0 {
		text += fmt.Sprintf(", such as:\n%v\n", errors.Join(d.errors[:min(3, len(d.errors))]...))
	}
	return text
}

// TestDisruption checks the arithmetic behind the published failover times.
func TestDisruption(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	good := func(began, ended int64) exchange { return exchange{began: at(began), ended: at(ended)} }
	bad := func(began, ended int64) exchange {
		return exchange{began: at(began), ended: at(ended), err: errors.New("no quorum")}
	}
	for name, c := range map[string]struct {
		history     []exchange
		gap, errors int
	}{
		"a slow command":            {[]exchange{good(11, 12), good(13, 16), good(17, 18)}, 3, 0},
		"errors until a success":    {[]exchange{bad(11, 12), bad(13, 14), good(15, 16), good(17, 18)}, 5, 2},
		"no reply yet":              {[]exchange{good(11, 12), {began: at(13)}}, 7, 0},
		"a gap before the period":   {[]exchange{bad(1, 2), good(3, 12)}, 2, 0},
		"an error after the period": {[]exchange{bad(16, 25), bad(26, 40)}, 4, 0},
	} {
		got := disruptionOf("server", c.history, at(10), at(20))
		if got.gap != time.Duration(c.gap)*time.Second || len(got.errors) != c.errors {
			t.Errorf("%s: got %v, want %d s and %d errors", name, got, c.gap, c.errors)
		}
	}
}
