package sim_test

import (
	"testing"
	"time"

	"github.com/chordkv/chord/sim"
)

// distantHost is a network in which one host is far from the others, and farthest from host 0.
type distantHost int

func (d distantHost) OneWay(from, to int, _ *sim.Rand) time.Duration {
	switch {
	case from != int(d) && to != int(d), from == to:
		return 5 * time.Millisecond
	case from == 0 || to == 0:
		return 270 * time.Millisecond
	}
	return 140 * time.Millisecond
}

// A distant candidate's first request for a handover times out, but the owner acts on it. The two must not keep
// deposing each other.
func TestHandoverToDistantServer(t *testing.T) {
	const servers = 5
	o := sim.DefaultOptions()
	o.VNodes, o.Latency = 8, distantHost(servers)
	w := newRing(t, servers, o)
	joiner := w.AddHost()
	w.Go(func() {
		if err := joiner.Join(w.Host(1)); err != nil {
			t.Error(err)
		}
	})
	run(t, w, time.Minute)
	for _, n := range joiner.Process().Status().Nodes {
		if !n.Settled {
			t.Errorf("%v has not taken over its key range", n.View.Self)
		}
	}
}
