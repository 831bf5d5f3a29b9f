package doctor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
	"github.com/chordkv/chord/ring"
)

// quartered returns a healthy ring of four servers, each of which owns a quarter of the keys.
func quartered() (View, []*replication.Status) {
	v := five()
	v.Processes = v.Processes[:4]
	var reports []*replication.Status
	for i := range v.Processes {
		s := &replication.Status{SmallestSet: 3, Owned: []ring.Arc{{After: ring.ID{byte(64 * i)}, Through: ring.ID{byte(64 * (i + 1))}}}}
		v.Processes[i].Replication, reports = s, append(reports, s)
	}
	return v, reports
}

func TestReplicas(t *testing.T) {
	const last = "10.0.0.4:7400"
	type reports = []*replication.Status
	lag := func(state replication.State, copied, left, leftMS int64) []replication.Lag {
		return []replication.Lag{{Addr: last, State: state, Share: 0.25, Copied: copied, Left: left, LeftMS: leftMS}}
	}
	fail := func(v *View) { v.Processes[3].State, v.Processes[3].Since = Dead, ago(time.Minute) }
	takeOver := func(s reports) { s[0].Owned, s[3].Owned = append(s[0].Owned, s[3].Owned...), nil }
	for _, c := range []struct {
		name           string
		change         func(v *View, s reports)
		findings, says string
	}{
		{"in sync", func(*View, reports) {}, "", "The ring is healthy."},
		{"a routine re-election", func(v *View, _ reports) { v.Processes[0].Repair.Behind = 1 }, "", "The ring is healthy."},
		{"an earlier version", func(v *View, _ reports) { v.Processes[0].Replication = nil }, "", "The ring is healthy."},
		{"missed writes", func(_ *View, s reports) {
			s[0].Behind, s[1].Behind = lag(replication.Missed, 5_000, 55_000, 11_200), lag(replication.Unchecked, 15_000, 5_000, 900)
		}, "behind soon", last + " is behind. Its replicas of 50.0% of keys have missed writes; 25% of about 80 thousand records copied, about 12 seconds left."},
		{"not compared", func(_ *View, s reports) { s[0].Behind = lag(replication.Unchecked, 0, 0, 0) }, "behind soon", last + " may be behind."},
		{"unreachable", func(_ *View, s reports) { s[0].Behind = lag(replication.Down, 0, 0, 0) }, "behind soon", "unreachable from 10.0.0.1:7400"},
		{"one of two copies stalls", func(_ *View, s reports) {
			s[0].Behind, s[1].Behind = lag(replication.Missed, 1, 1, 1), lag(replication.Missed, 1, 1, 0)
			s[1].Behind[0].IdleMS, s[1].Behind[0].Error = 130_000, "timeout"
		}, "stalled soon", "no progress for 2 minutes; the last attempt failed: timeout"},
		{"another server blocks a copy", func(_ *View, s reports) {
			s[0].Behind, s[1].Behind = lag(replication.Filling, 1, 1, 1), lag(replication.Filling, 1, 1, 0)
			s[0].Behind[0].Error = "transient"
			s[1].Behind[0].IdleMS, s[1].Behind[0].Error, s[1].Behind[0].BlockedBy = 130_000, "bad disk", "10.0.0.3:7400"
		}, "stalled soon", "10.0.0.3:7400 keeps " + last + " from catching up."},
		{"a blocked copy has no estimate", func(_ *View, s reports) {
			s[0].Behind = lag(replication.Filling, 1, 1, 4000)
			s[0].Behind[0].Error, s[0].Behind[0].BlockedBy = "bad disk", "10.0.0.3:7400"
		}, "behind soon", "copied; the last attempt failed because of 10.0.0.3:7400: bad disk"},
		{"a long fill", func(v *View, s reports) {
			v.Processes[3].Repair, s[0].Behind = Repair{Behind: 1, Progress: ago(time.Hour)}, lag(replication.Filling, 1, 1, 3_600_000)
		}, "behind soon", "about 60 minutes left"},
		{"owned by another server", func(_ *View, s reports) {
			takeOver(s)
			s[0].Outgoing, s[3].Incoming = 0.25, 0.25
		}, "handover soon", "25.0% of keys are changing owners. The ring assigns them to " + last + ", but they are still owned by 10.0.0.1:7400."},
		{"before the failover", func(v *View, s reports) {
			fail(v)
			s[1].Behind = lag(replication.Down, 0, 0, 0)
		}, "away soon, handover soon", "25.0% of keys are waiting for a new owner."},
		{"a slow failover", func(v *View, s reports) {
			fail(v)
			s[0].Incoming, s[0].Ownerless = 0.25, 0.25
		}, "no-owner now, away soon", "25.0% of keys have no active owner and are unavailable."},
		{"after the failover", func(v *View, s reports) {
			fail(v)
			takeOver(s)
			s[1].Behind = lag(replication.Down, 0, 0, 0)
		}, "away soon", "The remaining servers are serving clients."},
		{"unknown to gossip", func(v *View, s reports) {
			v.Processes = v.Processes[:3]
			takeOver(s)
			s[1].Behind = lag(replication.Down, 0, 0, 0)
		}, "away soon", "One server is not responding."},
		{"unknown to gossip, on a silent machine", func(v *View, s reports) {
			v.Processes[3] = Process{Addr: last, State: Unknown, Error: "timeout"}
			takeOver(s)
			s[1].Behind = lag(replication.Down, 0, 0, 0)
		}, "away soon", "One server is not responding."},
		{"replaced", func(v *View, s reports) {
			fail(v)
			takeOver(s)
		}, "gone note", "The ring is healthy."},
		{"dropped", func(v *View, s reports) {
			fail(v)
			takeOver(s)
			s[0].SmallestSet = 2
		}, "away soon", "2 replicas instead of 3, and need both to stay available. A server that returns or joins needs a full copy"},
		{"back after the drop", func(_ *View, s reports) { s[0].SmallestSet = 2 }, "few-copies soon", "2 replicas instead of 3"},
		{"unequal settings", func(v *View, _ reports) { v.Processes[3].Replicas = 4 }, "few-copies soon, small-quorums soon, settings soon, settings soon, settings soon", "3 replicas instead of 4"},
		{"refilled after the drop", func(_ *View, s reports) {
			s[0].SmallestSet, s[0].Behind = 2, lag(replication.Filling, 1, 1, 1)
		}, "behind soon", "until the copy ends, some keys have 2 replicas instead of 3, and need both"},
	} {
		t.Run(c.name, func(t *testing.T) {
			v, s := quartered()
			c.change(&v, s)
			r := Examine(v)
			var findings []string
			for _, f := range r.Findings {
				findings = append(findings, fmt.Sprint(f.ID, " ", f.Severity))
			}
			if got := strings.Join(findings, ", "); got != c.findings {
				t.Errorf("got %q, want %q", got, c.findings)
			}
			if got := r.Sentence + " " + r.Detail; !strings.Contains(got, c.says) {
				t.Errorf("got %q, want %q in it", got, c.says)
			}
		})
	}
}
