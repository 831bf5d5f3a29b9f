package upgrade

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node"
)

// format7 returns a server that runs programs, but cannot read data format 8.
func format7(id byte) *node.Hello {
	h := server(id, true)
	h.DataFormat = 0
	return h
}

// drainedServer returns a server whose store has no records of format 8.
func drainedServer(id byte) *node.Hello {
	h := server(id, true)
	h.FormatDrained = true
	return h
}

// stageAfter checks the stage, and the servers that delay it, after some virtual time.
func stageAfter(t *testing.T, d time.Duration, tracker *Tracker, want dataformat.Stage, laggards ...string) {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if got, gotLaggards := tracker.Step().Stage(), tracker.Laggards(); got != want || !slices.Equal(gotLaggards, laggards) {
		t.Fatalf("got the stage %v, delayed by %v; want %v, delayed by %v", got, gotLaggards, want, laggards)
	}
	if got := tracker.Format(); (got >= 8) != (tracker.Step().StageOf(8) == dataformat.Active) {
		t.Fatalf("in the stage %v, Format returns %d", want, got)
	}
}

func request(t *testing.T, tracker *Tracker, format int) {
	t.Helper()
	if err := tracker.Request(format); err != nil {
		t.Fatal(err)
	}
}

func TestFormatWaitsForOldServer(t *testing.T) {
	withRing(t, format7(2), func(t *testing.T, r *fakeRing) {
		tracker, stop := r.start(t)
		stageAfter(t, time.Minute, tracker, dataformat.Waiting, "b")
		if err := tracker.Request(7); err == nil {
			t.Error("a ring with an old server has started the way back, which refuses that server")
		}
		r.remove("b") // it is down, and the ring has dropped it
		stageAfter(t, 10*time.Minute, tracker, dataformat.Waiting, "b")
		r.set("c", server(2, true)) // it returns upgraded, at another address
		stageAfter(t, 15*time.Second, tracker, dataformat.Active)
		stop()
		r.set("a", nil)
		tracker, _ = r.start(t)
		stageAfter(t, 0, tracker, dataformat.Active)
	})
}

func TestFormatForgetsLostServer(t *testing.T) {
	withRing(t, format7(2), func(t *testing.T, r *fakeRing) {
		tracker, _ := r.start(t)
		synctest.Wait()
		r.set("b", nil)
		stageAfter(t, forgetAfter-time.Second, tracker, dataformat.Waiting, "b")
		stageAfter(t, time.Minute, tracker, dataformat.Active)
	})
}

// No server writes format 8 while a member may still admit old servers.
func TestFormatWaitsForFence(t *testing.T) {
	withRing(t, nil, func(t *testing.T, r *fakeRing) {
		r.step = dataformat.Step(dataformat.Fencing)
		tracker, _ := r.start(t)
		stageAfter(t, time.Minute, tracker, dataformat.Fencing, "b")
		r.set("b", server(2, true))
		stageAfter(t, 2*time.Second, tracker, dataformat.Active)
	})
}

func TestFormatGoesBack(t *testing.T) {
	withRing(t, server(2, true), func(t *testing.T, r *fakeRing) {
		r.redo = 10
		tracker, _ := r.start(t)
		stageAfter(t, 0, tracker, dataformat.Active)
		r.set("a", drainedServer(1))
		r.set("b", drainedServer(2))
		if err := tracker.Request(7); err == nil {
			t.Fatal("the ring has skipped format 8 on its way back")
		}
		request(t, tracker, 8)
		stageAfter(t, 5*time.Second, tracker, dataformat.Held)
		r.set("b", nil)
		request(t, tracker, 7)
		stageAfter(t, time.Minute, tracker, dataformat.Stopping, "b")
		r.set("b", drainedServer(2))
		stageAfter(t, 5*time.Second, tracker, dataformat.Draining, "a", "b") // they are asked after the local store is clean
		r.set("b", server(2, true))
		stageAfter(t, time.Minute, tracker, dataformat.Draining, "b")
		r.set("b", drainedServer(2))
		stageAfter(t, 2*time.Second, tracker, dataformat.Held)
		request(t, tracker, 7)
		stageAfter(t, 2*forgetAfter, tracker, dataformat.Held)

		r.set("b", format7(2))
		request(t, tracker, 9)
		stageAfter(t, time.Minute, tracker, dataformat.Waiting, "b")
		r.set("b", server(2, true))
		stageAfter(t, 2*time.Second, tracker, dataformat.Active)
	})
}

// Records of the newer format may remain when the way back is canceled, so the ring must keep refusing old servers.
func TestCanceledWayBackKeepsFence(t *testing.T) {
	withRing(t, server(2, true), func(t *testing.T, r *fakeRing) {
		tracker, _ := r.start(t)
		stageAfter(t, 0, tracker, dataformat.Active)
		r.set("b", nil)
		request(t, tracker, 8)
		request(t, tracker, 9)
		stageAfter(t, time.Minute, tracker, dataformat.Fencing, "b")
	})
}

func TestFormat9WaitsForFormat8Server(t *testing.T) {
	old := server(2, true)
	old.DataFormat = 8
	withRing(t, old, func(t *testing.T, r *fakeRing) {
		tracker, _ := r.start(t)
		stageAfter(t, time.Minute, tracker, dataformat.Waiting, "b")
		if step := tracker.Step(); step != dataformat.Step(dataformat.Active) {
			t.Errorf("got step %d, want the one in which that server's own ring rests", step)
		}
		r.set("b", server(2, true))
		stageAfter(t, 2*time.Second, tracker, dataformat.Active)
	})
}

func TestLargeRecordCancelsWayBack(t *testing.T) {
	withRing(t, drainedServer(2), func(t *testing.T, r *fakeRing) {
		r.oversized = "a large key"
		r.set("a", drainedServer(1))
		tracker, _ := r.start(t)
		stageAfter(t, 0, tracker, dataformat.Active)
		for range 2 {
			request(t, tracker, 8)
			before := tracker.Refusal()
			stageAfter(t, time.Minute, tracker, dataformat.Active)
			if after := tracker.Refusal(); before != "" || after != r.oversized {
				t.Errorf("the refusal is %q at the start, and %q at the end", before, after)
			}
		}
	})
}
