package upgrade

import (
	"context"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node"
)

func format8(id byte) *node.Hello {
	h := server(id, true)
	h.DataFormat = 8
	return h
}

// A hold outlasts the upgrade and a restart, and never locks out the older build.
func TestHoldDuringUpgrade(t *testing.T) {
	old := format8(2)
	withRing(t, old, func(t *testing.T, r *fakeRing) {
		tracker, stop := r.start(t)
		stageAfter(t, time.Minute, tracker, dataformat.Waiting, "b")
		request(t, tracker, 8)
		stop()
		if step := tracker.Step(); step.Directory() != 8 || old.FormatStep != uint64(step) {
			t.Errorf("step %d needs directories of format %d, and the old server has step %d", step, step.Directory(), old.FormatStep)
		}
		r.set("b", server(2, true))
		tracker, _ = r.start(t)
		stageAfter(t, 2*forgetAfter, tracker, dataformat.Held)
		request(t, tracker, 9)
		stageAfter(t, time.Minute, tracker, dataformat.Active)
	})
}

// switchedRing has switched to format 9 while the tracker's server was down.
type switchedRing struct {
	*fakeRing
	tracker *Tracker
}

func (r *switchedRing) Greet(ctx context.Context, addrs []string) []node.Greeting {
	greetings := r.fakeRing.Greet(ctx, addrs)
	for i := range greetings {
		if g := &greetings[i]; g.Err == nil {
			g.Err = r.tracker.Adopt(dataformat.Upgraded)
		}
	}
	return greetings
}

// A server that has missed the switch must not admit old servers without a search for records of format 9.
func TestOutdatedServerCannotSkipDraining(t *testing.T) {
	withRing(t, nil, func(t *testing.T, fake *fakeRing) {
		r := &switchedRing{fakeRing: fake}
		r.tracker = New(r, State{Complete: true}, awaitingCurrent)
		r.set("a", nil)
		if err := r.tracker.Request(8); err == nil {
			t.Error("an isolated server has held the format")
		}
		r.set("a", server(1, true))
		request(t, r.tracker, 8)
		stageAfter(t, 0, r.tracker, dataformat.Stopping)
	})
}
