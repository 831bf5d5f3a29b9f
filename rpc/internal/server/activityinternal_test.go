package server

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/gate"
)

func TestTracking(t *testing.T) {
	start := time.Unix(1, 0)
	tracker := activity.New(start, func(stored []byte) activity.Key { return activity.Key{Name: stored} })
	s, op, end := &Server{opts: ServerOptions{Activity: tracker}}, node.Op{Kind: node.OpGet, Key: []byte("{tag}key")}, start
	if allocs := testing.AllocsPerRun(199, func() {
		end = end.Add(1) // each operation is the slowest so far
		s.track(t.Context(), &gate.Anybody, &op, start, end, nil)
	}); allocs != 0 {
		t.Errorf("%v allocations per operation", allocs)
	}
	s.track(t.Context(), &access.Grant{Role: access.Process}, &op, start, end, nil)
	s.track(t.Context(), &gate.Anybody, &op, start, end, &node.NotOwnerError{})
	if got := tracker.Snapshot(start.Add(time.Second)).Rates[activity.GRPC]; got != 200 {
		t.Errorf("%v operations, want 200: forwarded and misdirected ones count elsewhere", got)
	}
}
