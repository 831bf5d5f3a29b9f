package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// Some of ten peer-to-peer servers are away for five times the give-up time, while clients write through all servers.
// No write through the others is lost. Unlike the test of the same name in package node, this one includes the link
// layer and gossip, which decide in what order the servers find each other again.
func TestLargerSideLosesNoWrite(t *testing.T) {
	testtier.FullOnly(t)
	skipUnderRace(t)
	for kind, fault := range map[string]func(w *sim.World, away int) (end func()){
		"isolated": func(w *sim.World, away int) func() {
			return w.Net().CutLinks(func(a, b int) bool { return (a < away) != (b < away) })
		},
		"paused": func(w *sim.World, away int) func() {
			for _, h := range w.Hosts()[:away] {
				h.Pause()
			}
			return func() {
				for _, h := range w.Hosts()[:away] {
					h.Resume()
				}
			}
		},
	} {
		for _, away := range []int{1, 3} {
			for seed := range uint64(2) {
				t.Run(fmt.Sprintf("%d %s, seed %d", away, kind, seed), func(t *testing.T) {
					o := sim.DefaultOptions()
					o.Seed, o.Config, o.VNodes = seed, defaults.PeerToPeer(node.DefaultConfig()), defaults.VNodes
					o.Latency, o.Gossip = sim.UniformLatency{Min: time.Millisecond, Max: 10 * time.Millisecond}, sim.DefaultGossip()
					o.Gossip.On = seed%2 == 0
					w := newRing(t, 10, o)
					start := 5 * time.Second
					end := start + 5*o.Config.ForgetDead
					w.At(start, func() { w.At(end, fault(w, away)) })
					acked := writeAcrossFault(t, w, away, start, end)
					converge(t, w, time.Minute)
					for _, key := range acked {
						if got, err := get(t, w, w.Host(0), key); got != "value" {
							t.Fatalf("get %q: got %q and error %v", key, got, err)
						}
					}
				})
			}
		}
	}
}

// writeAcrossFault writes new keys through all servers, most often when the fault ends. It returns the keys that were
// acknowledged to the clients of the larger side.
func writeAcrossFault(t *testing.T, w *sim.World, away int, start, end time.Duration) (acked []string) {
	rng := w.Rand("writes")
	exec(t, w, func() {
		w.Sleep(start + time.Millisecond)
		w.Gather(3*len(w.Hosts()), func(client int) {
			h := w.Host(client % len(w.Hosts()))
			for began := w.Now(); began < end+10*time.Second; began = w.Now() {
				key := fmt.Sprint(client, " at ", began)
				err := sendCommand(w, h, node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("value")}, rng)
				switch {
				case h.Number() < away:
				case err == nil:
					acked = append(acked, key)
				case began > (start+end)/2 && w.Now() < end:
					t.Errorf("the larger side has not taken over %q: %v", key, err)
				}
				if w.Now() < end-time.Second {
					w.Sleep(time.Second)
				}
				w.Sleep(50 * time.Millisecond)
			}
		})
	})
	return acked
}
