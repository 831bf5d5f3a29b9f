package main

import (
	"fmt"

	"github.com/chordkv/chord/internal/contract/replication"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// replicationOf returns the state of a server's replica sets, which is empty for an earlier version.
func replicationOf(s *chordv1.StatusResponse) *replication.Status {
	if r := dash.ReplicationOf(s); r != nil {
		return r
	}
	return new(replication.Status)
}

// catchingUp lists the replicas and key ranges that the running servers have yet to bring in sync.
func catchingUp(s *chordv1.StatusResponse) (why []string) {
	r := replicationOf(s)
	for _, l := range r.Behind {
		if !isLost(s, l) {
			why = append(why, l.Addr+" is behind")
		}
	}
	if r.Incoming > 0 {
		why = append(why, fmt.Sprintf("taking over %.1f%% of all keys", 100*r.Incoming))
	}
	if r.Outgoing > 0 {
		why = append(why, fmt.Sprintf("handing over %.1f%% of all keys", 100*r.Outgoing))
	}
	return why
}

// degraded lists the replicas that stay missing until a server returns or joins. They do not fail --check, because
// scripts wait for that check, also in a ring that has fewer servers than --replicas.
func degraded(s *chordv1.StatusResponse) (why []string) {
	r := replicationOf(s)
	for _, l := range r.Behind {
		if isLost(s, l) {
			why = append(why, "the replica on "+l.Addr+" is down")
		}
	}
	if replicas := int(s.GetReplicas()); !s.GetAlone() && r.Short(replicas) {
		why = append(why, doctor.DescribeShortSet(r.SmallestSet, replicas))
	}
	return why
}

// isLost reports whether a replica is down. The server that has sent the status is not, whatever its peers believe.
func isLost(s *chordv1.StatusResponse, l replication.Lag) bool {
	return l.State == replication.Down && l.Addr != s.GetAddr()
}

type replicationJSON struct {
	*replication.Status
	Behind []lagJSON `json:"behind"`
}

// lagJSON encodes counts as numbers, like all output of chord. The dashboard's API encodes them as strings.
type lagJSON struct {
	replication.Lag
	Copied int64 `json:"copied"`
	Left   int64 `json:"left"`
}

func replicationResult(s *chordv1.StatusResponse) *replicationJSON {
	if s.GetReplication() == nil {
		return nil
	}
	out := &replicationJSON{Status: dash.ReplicationOf(s), Behind: []lagJSON{}}
	for _, l := range out.Status.Behind {
		out.Behind = append(out.Behind, lagJSON{l, l.Copied, l.Left})
	}
	return out
}
