package host

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// Without the notice, the remaining peer reaches nobody, and so never gives up on the other replica.
func TestExitIsAnnouncedWithoutTimeLeft(t *testing.T) {
	testtier.FullOnly(t)
	ended, end := context.WithCancel(t.Context())
	end()
	for name, c := range map[string]struct {
		guestStops  bool
		stopTimeout time.Duration
		lastChance  context.Context
	}{
		"a guest after --stop-timeout": {true, time.Nanosecond, nil},
		"a guest at its last chance":   {true, time.Minute, ended},
		"a relay after --stop-timeout": {false, time.Nanosecond, nil},
		"a relay at its last chance":   {false, time.Minute, ended},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			w := newTown(t)
			relay := w.add("127.0.0.2", "")
			guest := w.add("127.0.0.3", "a", relay)
			stops, stays, link := relay, guest, memnet.Server(0)
			if c.guestStops {
				stops, stays, link = guest, relay, memnet.Server(1)
			}
			stops.cfg.StopTimeout, stops.lastChance = c.stopTimeout, c.lastChance
			share("1", relay.launch().await(false), guest.launch().await(true))
			time.Sleep(20 * time.Second) // until both are replicas
			link.SetUplink(memnet.Link{Delay: 20 * time.Millisecond})
			defer link.SetUplink(memnet.Link{})
			time.Sleep(time.Second)
			began := time.Now()
			stops.stop()
			if took := time.Since(began); took > ExitTime || !strings.Contains(stops.log(), "has not handed off its data") {
				t.Errorf("the stop took %v; want at most %v, and no handoff:\n%s", took, ExitTime, stops.log())
			}
			stays.wantAll("1")
		})
	}
}
