package owner

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node/kv"
)

// withArrivals returns the neighborhood of a peer that knows b and c, after d and e have entered its successor lists.
func withArrivals(now time.Time) *neighborhood {
	h := &neighborhood{config: &kv.Config{PeerToPeer: true, WorkOffline: true, HealInterval: 10 * time.Second}, established: true}
	h.begin([]string{"b", "c"}, false)
	h.judge(pollOf(h, now, "bc"))
	h.nextPoll([]string{"b", "c", "d", "e"}, false, now)
	return h
}

// pollOf returns a poll in which only the peers with the given letters respond.
func pollOf(h *neighborhood, now time.Time, reached string) *poll {
	p := &poll{began: now, current: strings.Split(reached, "")}
	for _, addr := range h.beginPoll(now) {
		ok := slices.Contains(p.current, addr)
		p.responses = append(p.responses, response{addr: addr, reached: ok, pending: !ok, inSync: ok})
	}
	return p
}

func TestArrivalsCountOnBothSides(t *testing.T) {
	now := time.Unix(1, 0)
	for reached, want := range map[string]bool{"bc": true, "bd": true, "b": false, "d": false, "de": false} {
		h := withArrivals(now)
		p := pollOf(h, now, reached)
		p.repairing = true
		if h.judge(p); h.verdict().holds != want {
			t.Errorf("reaching %q, the guard holds: %v, want %v", reached, !want, want)
		}
	}
}

func TestLateArrivalsGetMoreTime(t *testing.T) {
	now := time.Unix(1, 0)
	h := withArrivals(now)
	p := pollOf(h, now, "b")
	if p.current = []string{"b", "d", "e"}; !h.inconclusive(p) {
		t.Error("two late arrivals put the peer in the minority")
	}
}

// Otherwise the arrivals would count as silent in a failure days later.
func TestArrivalsThatHaveLeftAreForgotten(t *testing.T) {
	now := time.Unix(1, 0)
	h := withArrivals(now)
	for range 5 {
		now = now.Add(h.config.HealInterval)
		if _, needed := h.nextPoll([]string{"b", "c"}, false, now); needed {
			h.judge(pollOf(h, now, "bc"))
		}
	}
	if got := h.beginPoll(now); !slices.Equal(got, []string{"b", "c"}) {
		t.Errorf("the peer still polls %q", got)
	}
}
