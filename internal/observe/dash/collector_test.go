package dash

import (
	"context"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/observe/eventlog"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/gossip"
)

// watched returns a Dashboard whose process has heard of one other, which gives an answer.
func watched(t *testing.T, answer *chordv1.ObserveResponse) *Dashboard {
	t.Helper()
	self, other := node.Identity{Process: [16]byte{1}, VNodes: 1}, node.Identity{Process: [16]byte{2}, VNodes: 1}
	w := NewWitness(WitnessOptions{
		Departed: func() []string { return nil },
		Log:      eventlog.New(self.String(), time.Now), Now: time.Now,
		Status: func() *chordv1.StatusResponse {
			return &chordv1.StatusResponse{Process: self.Process[:], Addr: "self:1"}
		},
		Static: func(*chordv1.ObserveResponse) {},
	})
	w.Hear(eventlog.Alive, gossip.Member{Identity: other, Addr: "other:1"})
	answer.Status = &chordv1.StatusResponse{Process: other.Process[:], Addr: "other:1"}
	d := New(Options{
		Self: self.String(), Cluster: func() string { return "" }, Witness: w, Examine: doctor.Examine,
		Ask: func(context.Context, string, *chordv1.ObserveRequest) (*chordv1.ObserveResponse, error) {
			return answer, nil
		},
	})
	t.Cleanup(d.Close)
	return d
}

func getRing(t *testing.T, d *Dashboard) string {
	t.Helper()
	w := httptest.NewRecorder()
	d.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/api/v1/ring", nil))
	if w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	return w.Body.String()
}

// What one process says does not keep others from being seen, whatever it is.
func TestNonsense(t *testing.T) {
	t.Parallel()
	for name, answer := range map[string]*chordv1.ObserveResponse{
		"records":  {Events: []*chordv1.Happening{{Seq: 5, Kind: string(eventlog.Moved), AtMs: time.Now().UnixMilli(), Sent: 5, Received: -5}}},
		"numbers":  {Samples: []*chordv1.Sample{{AtMs: 1, Reads: math.NaN(), P99Ms: math.Inf(1)}}},
		"long ago": {Known: []*chordv1.Acquaintance{{Process: make([]byte, 16), Addr: "forgotten:1", State: "dead", SinceMs: 1}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := watched(t, answer)
			getRing(t, d)
			d.ring.mu.Lock()
			for _, s := range d.ring.seen {
				if s.Addr == "other:1" { // again, now that what happens is new
					s.last = 1
					d.ring.answered(s, answer, nil, unclear)
				}
			}
			d.ring.mu.Unlock()
			if got := getRing(t, d); !strings.Contains(got, "other:1") || strings.Contains(got, "forgotten") {
				t.Error(got)
			}
		})
	}
}

// A stream begins with what is wrong now, and who asks when all is over gets an answer too.
func TestBeginAndEnd(t *testing.T) {
	t.Parallel()
	d := watched(t, &chordv1.ObserveResponse{})
	if !d.ring.enter() {
		t.Fatal("refused")
	}
	w := httptest.NewRecorder()
	(&stream{c: d.ring, w: w, told: map[string]bool{}}).send()
	if got := w.Body.String(); !strings.Contains(got, `"findings":[`) {
		t.Error(got)
	}
	late := watched(t, &chordv1.ObserveResponse{})
	late.Close()
	getRing(t, late)
}

// Whoever wants no events gets none.
func TestObserveWithoutEvents(t *testing.T) {
	w := watched(t, &chordv1.ObserveResponse{}).o.Witness
	for after, want := range map[uint64]int{0: 1, math.MaxUint64: 0} {
		if got := w.Observe(&chordv1.ObserveRequest{After: after}).GetEvents(); len(got) != want {
			t.Errorf("after %d: %v", after, got)
		}
	}
}

// A server that does not respond is asked only rarely, but at once after the link to it has been repaired.
func TestAskAfterRepair(t *testing.T) {
	t.Parallel()
	c := watched(t, &chordv1.ObserveResponse{}).ring
	lost := func(addr string) *seen {
		return &seen{Process: doctor.Process{Addr: addr, State: doctor.Dead, Error: "timeout"}, asked: time.Now().Add(time.Hour)}
	}
	repaired, broken := lost("repaired:1"), lost("broken:1")
	links := []doctor.Link{{Peer: broken.Addr, State: doctor.Down}, {Peer: repaired.Addr, State: doctor.Down}}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seen = map[string]*seen{"repaired": repaired, "broken": broken}
	c.askRepaired(links, links[:1])
	c.askNext(&c.tasks)
	if !repaired.asking || broken.asking {
		t.Errorf("asking over the repaired link: %v, over the broken link: %v; want true and false", repaired.asking, broken.asking)
	}
}

// The first response of a server that joins while a page is open has events that the page must still show.
func TestEventsOfANewServerAreStreamed(t *testing.T) {
	t.Parallel()
	d := watched(t, &chordv1.ObserveResponse{Events: []*chordv1.Happening{
		{Seq: 1, Kind: string(eventlog.Dropped), AtMs: time.Now().Add(-time.Hour).UnixMilli(), Records: 11},
		{Seq: 2, Kind: string(eventlog.Dropped), AtMs: time.Now().Add(time.Hour).UnixMilli(), Records: 22},
	}})
	if !d.ring.enter() {
		t.Fatal("refused")
	}
	w := httptest.NewRecorder()
	(&stream{c: d.ring, w: w, told: map[string]bool{}}).send()
	var events string
	for line := range strings.Lines(w.Body.String()) {
		if strings.Contains(line, `"k":"dropped"`) {
			events += line
		}
	}
	if strings.Count(events, "\n") != 1 || !strings.Contains(events, `"records":"22"`) {
		t.Errorf("streamed %q, want only the event with 22 records", events)
	}
}
