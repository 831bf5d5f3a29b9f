package main

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A failed repair blames the size of the ring only if the successor lists agree with gossip that it is too small.
func TestRepairWithAnUnreachableReplica(t *testing.T) {
	const down = "127.0.0.1:7410"
	for _, c := range []struct {
		successors []string
		tooSmall   bool
	}{
		{[]string{down, "127.0.0.1:7420", testServer}, true},
		{[]string{down, "127.0.0.1:7420", "127.0.0.1:7430"}, false},
	} {
		self := &chordv1.NodeStatus{Serving: true}
		for _, addr := range c.successors {
			self.Successors = append(self.Successors, &chordv1.Ref{Addr: addr})
		}
		w := newWorld()
		w.admin.status.Addr, w.admin.status.Replicas = testServer, 3
		w.admin.status.Nodes = []*chordv1.NodeStatus{self}
		w.admin.status.Gossip = &chordv1.GossipStatus{Zones: []*chordv1.ZoneCount{{Members: 2}}}
		w.admin.repaired = testRepaired()[:1]
		w.admin.repaired[0].Repaired.Peer.Addr = down
		w.admin.repaired[0].Repaired.Error = node.ErrUnreachable.Error()
		w.admin.err = status.Error(codes.Unavailable, "a replica is out of sync")

		code := w.chord(t, "repair", "--admin", "127.0.0.1:7402")
		want := cli.ExitUnavailable
		if c.tooSmall {
			want = cli.ExitPrecondition
		}
		if code != want || strings.Contains(w.err.String(), "the ring has only 2 servers") != c.tooSmall {
			t.Errorf("successors %v: exit code %d, %q; want exit code %d", c.successors, code, w.err.String(), want)
		}
	}
}
