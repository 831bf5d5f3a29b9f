package rpc_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
)

// A server waits longer for a peer that has warned that it runs late, but still declares it down if it stays silent.
func TestLatePeerGetsGrace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		servers, live := routedServers(t, 2, false), node.NewLive()
		defer live.Close()
		a, b := servers[0], servers[1]
		a.local.Internal(contract.InModule{}).SetLateness(load.WatchLateness(live, func(time.Duration) {}))
		wire := installCutter(t, b.Addr)
		a.greet(t, b)
		b.greet(t, a)
		if _, err := a.peers.Do(within(t, time.Second), b.Ref, node.Op{Kind: node.OpGet, Key: key(1)}); err != nil {
			t.Fatal(err)
		}
		const grace = 2 * time.Second // longer than any detector waits for a punctual peer
		b.local.Internal(contract.InModule{}).WarnLate(grace)
		time.Sleep(100 * time.Millisecond)

		wire.cut.Store(true)
		began := time.Now()
		_, err := a.peers.Do(within(t, time.Minute), b.Ref, node.Op{Kind: node.OpGet, Key: key(1)})
		// The usual verdict takes 0.4 s, and a step may be under way.
		if took := time.Since(began); err == nil || took < grace || took > grace+time.Second {
			t.Errorf("got %v after %v, want an error soon after %v", err, took, grace)
		}
	})
}
