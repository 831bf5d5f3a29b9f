package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/observe/dash"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// The health is "ok" only with all replicas in sync. The check fails only for problems that end by themselves.
func TestStatusNamesReplicas(t *testing.T) {
	type report = chordv1.ReplicationStatus
	self := testStatus().GetAddr()
	for _, c := range []struct {
		report *report
		want   string
		fails  bool
	}{
		{&report{SmallestSet: 3}, "health ok", false},
		{
			&report{Behind: []*chordv1.ReplicaLag{{Addr: "b:1", State: "missed", Share: 1, Copied: 100, Left: 300, LeftMs: 3000}}},
			"behind b:1: its replicas of all keys have missed writes; 25% of about 400 records copied, about 3 seconds left", true,
		},
		{&report{Behind: []*chordv1.ReplicaLag{{Addr: self, State: "down"}}}, "health not in sync: " + self + " is behind", true},
		{&report{Behind: []*chordv1.ReplicaLag{{Addr: "b:1", State: "down"}}}, "health the replica on b:1 is down", false},
		{&report{SmallestSet: 2}, "health some keys have 2 replicas instead of 3", false},
		{&report{OutgoingShare: 0.5}, "health not in sync: handing over 50.0% of all keys", true},
		{&report{IncomingShare: 0.5, OwnerlessShare: 0.5}, "health 50.0% of all keys are unavailable", true},
	} {
		s, w := testStatus(), newWorld()
		s.Replication = c.report
		w.printStatus(s)
		got := strings.Join(strings.Fields(w.out.String()), " ")
		if fails := len(unhealthy(s)) > 0; !strings.Contains(got, c.want) || fails != c.fails {
			t.Errorf("got %q (check fails: %v), want %q in it (%v)", got, fails, c.want, c.fails)
		}
	}
}

// Counts of records are numbers in the output of chord, and strings in the dashboard's API.
func TestLagInJSON(t *testing.T) {
	s := testStatus()
	s.Replication = &chordv1.ReplicationStatus{Behind: []*chordv1.ReplicaLag{{Addr: "b:1", Copied: 1, Left: 3}}}
	for want, value := range map[string]any{`"copied":1,"left":3`: statusResult(s), `"copied":"1","left":"3"`: dash.ReplicationOf(s)} {
		if got, err := json.Marshal(value); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("got %s, %v, want %s in it", got, err, want)
		}
	}
}
