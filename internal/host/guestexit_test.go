package host

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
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
			w := newNATRing(t)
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

// wantSoleRelay checks that a relay refuses to leave, and keeps its data when it is then stopped.
func (w *natRing) wantSoleRelay(relay *natPeer) {
	w.t.Helper()
	const want = "only relay of 2 others"
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	admin := chordv1.NewAdminServiceClient(w.conn(relay.cfg.Listen, w.pass(access.Operator, "op")))
	if _, err := admin.Leave(ctx, new(chordv1.LeaveRequest)); !strings.Contains(fmt.Sprint(err), want) {
		w.t.Fatalf("the only relay is told to leave: %v, want a refusal", err)
	}
	relay.stop()
	if log := relay.log(); !strings.Contains(log, want) || strings.Contains(log, "left the ring") {
		w.t.Fatalf("the only relay must warn, and keep its data:\n%s", log)
	}
}

func TestWhichRelayMayLeave(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Run(t, "one of two guests sleeps", func(t *testing.T) {
		w := newNATRing(t)
		relay, a, b := w.relayAndGuests()
		unplug(memnet.Server(2), true)
		defer unplug(memnet.Server(2), false)
		time.Sleep(3 * time.Minute)
		w.wantSoleRelay(relay)
		unplug(memnet.Server(2), false)
		share("2", relay.launch().await(false), a, b)
	})
	memnet.Run(t, "one of two guests has left", func(t *testing.T) {
		w := newNATRing(t)
		relay, a, b := w.relayAndGuests()
		for _, r := range []*natPeer{b, relay} {
			time.Sleep(20 * time.Second)
			r.stop()
			if log := r.log(); !strings.Contains(log, "left the ring") {
				t.Fatalf("%s must hand off its data:\n%s", r.cfg.Listen, log)
			}
		}
		a.wantAll("1")
	})
	memnet.Run(t, "a guest responds at its former address", func(t *testing.T) {
		w := newNATRing(t)
		relay := w.add("203.0.113.1", "").launch().await(false)
		beside := w.add("192.168.1.10", "", relay).launch().await(false)
		stack := network.Current()
		dial := stack.Dial
		stack.Dial = func(ctx context.Context, kind, to string) (net.Conn, error) {
			if to == beside.cfg.Listen && network.Caller(ctx) != relay.cfg.Listen {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return dial(ctx, kind, to)
		}
		t.Cleanup(network.Replace(stack))
		away := w.add("192.168.2.10", "away", relay).launch().await(true)
		share("1", beside.await(true), away)
		w.wantSoleRelay(relay)
	})
}
