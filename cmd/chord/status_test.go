package main

import (
	"slices"
	"testing"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

func TestReplicasText(t *testing.T) {
	ring := func(alive, dead uint32) *chordv1.GossipStatus {
		return &chordv1.GossipStatus{Zones: []*chordv1.ZoneCount{{Members: alive}}, Dead: dead}
	}
	for _, c := range []struct {
		status *chordv1.StatusResponse
		want   string
	}{
		{&chordv1.StatusResponse{Replicas: 3, WriteQuorum: 2, ReadQuorum: 2, Gossip: ring(5, 0)}, "3 per key, write quorum 2, read quorum 2"},
		{&chordv1.StatusResponse{Replicas: 3, WriteQuorum: 2, ReadQuorum: 2, Gossip: ring(3, 1)}, "3 per key, write quorum 2, read quorum 2"},
		{
			&chordv1.StatusResponse{Replicas: 3, WriteQuorum: 2, ReadQuorum: 2, Gossip: ring(2, 1)},
			"3 per key, write quorum 2, read quorum 2; only 2 available until a server returns or joins",
		},
		{
			&chordv1.StatusResponse{Replicas: 5, WriteQuorum: 3, ReadQuorum: 3, Gossip: ring(3, 0)},
			"3 per key, one on each server; configured: 5 per key, write quorum 3, read quorum 3",
		},
		{
			&chordv1.StatusResponse{Replicas: 3, WriteQuorum: 2, ReadQuorum: 2, Alone: true, Gossip: ring(1, 0)},
			"1 per key, because this is the only server; configured: 3 per key, write quorum 2, read quorum 2",
		},
		{
			&chordv1.StatusResponse{Replicas: 3, WriteQuorum: 1, ReadQuorum: 2},
			"3 per key, write quorum 1, read quorum 2; a quorum is not a majority, so keys are not linearizable, and one server failure can lose an acknowledged write",
		},
	} {
		if got := replicationText(c.status); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

// Equal copies are no reason to stop a process while there are fewer of them than there should be.
func TestRepairText(t *testing.T) {
	s := &chordv1.StatusResponse{Replicas: 3, Repair: &chordv1.RepairStatus{}, Nodes: []*chordv1.NodeStatus{{Serving: true}}}
	for _, c := range []struct {
		alive, dead uint32
		want        string
	}{
		{3, 0, "all replicas are in sync"},
		{3, 1, "all replicas are in sync"},
		{2, 1, "the remaining replicas are in sync; do not stop another server"},
		{2, 0, "all replicas are in sync"},
	} {
		s.Gossip = &chordv1.GossipStatus{Zones: []*chordv1.ZoneCount{{Members: c.alive}}, Dead: c.dead}
		if got := repairText(s); got != c.want {
			t.Errorf("%d alive, %d away: got %q, want %q", c.alive, c.dead, got, c.want)
		}
	}
	s.Unsettled = "another owner is refilling this server"
	if got, want := repairText(s), "this server's key ranges are in sync; do not stop another server yet"; got != want {
		t.Errorf("after a failed check: got %q, want %q", got, want)
	}
	s.Closed = []*chordv1.ClosedArc{{}}
	if got, want := repairText(s), "some key ranges have no quorum, and cannot be repaired yet"; got != want {
		t.Errorf("without a quorum: got %q, want %q", got, want)
	}
}

// A process that misses several others says so in one line, or the table falls apart.
func TestHealthIsOneLine(t *testing.T) {
	got := unhealthy(&chordv1.StatusResponse{Outside: "missed: one: away\ntwo: away"})
	if want := []string{"not ready: missed: one: away, two: away"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOfflineWritesAreUnhealthy(t *testing.T) {
	for want, offline := range map[string]*chordv1.OfflineStatus{
		"works offline, and has 2 writes waiting for a:1": {Active: true, Waiting: 2, Missing: []string{"a:1"}},
		"has yet to replay 2 offline writes":              {Waiting: 2},
		"has yet to replay 2 offline writes: disk full":   {Waiting: 2, Error: "disk full"},
	} {
		if got := unhealthy(&chordv1.StatusResponse{Ready: true, Offline: offline}); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
