package main

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

func TestVerdict(t *testing.T) {
	for _, c := range []struct {
		row  row
		want string
	}{
		{row{value: 1, floor: atMost(3), goal: atMost(1)}, "ok"},
		{row{value: 3, floor: atMost(3), goal: atMost(1)}, "misses goal"},
		{row{value: 0.2, floor: atLeast(0.25)}, "FAILED"},
		{row{value: 1, floor: atMost(0)}, "FAILED"},
		{row{value: math.NaN(), floor: atMost(3)}, "FAILED"},
	} {
		if got := c.row.verdict(); got != c.want {
			t.Errorf("got %v, want %s", c.row, c.want)
		}
	}
}

func TestLostWritesAreDetected(t *testing.T) {
	d := dataset{"single", 1000, 100}
	c := newClients(nil, d)
	c.record([]write{{7, 1}, {7, 2}}, nil)
	c.record([]write{{7, 3}}, errors.New("timeout"))
	for w, want := range map[write]bool{{7, 0}: false, {7, 1}: false, {7, 2}: true, {7, 3}: true, {7, 4}: false, {8, 2}: false} {
		if got := c.allows(7, d.appendValue(nil, w)); got != want {
			t.Errorf("the value of %v is allowed: got %v, want %v", w, got, want)
		}
	}
	if c.allows(8, nil) || !c.allows(8, d.appendValue(nil, write{8, 0})) {
		t.Error("a key that was never overwritten must have the loaded value")
	}
}

func TestIncompleteReplicaSetsAreDetected(t *testing.T) {
	for name, spoil := range map[string]func(*chordv1.Member, *chordv1.Deed){
		"complete":    func(*chordv1.Member, *chordv1.Deed) {},
		"new disk":    func(m *chordv1.Member, _ *chordv1.Deed) { m.Birth++ },
		"not filled":  func(_ *chordv1.Member, d *chordv1.Deed) { d.Filled = nil },
		"candidate":   func(_ *chordv1.Member, d *chordv1.Deed) { d.Promised = &chordv1.Title{Epoch: 2} },
		"two members": func(_ *chordv1.Member, d *chordv1.Deed) { d.Group = d.Group[:2] },
	} {
		ballot := &chordv1.Title{Epoch: 1}
		group := []*chordv1.Member{{Process: []byte{2}}, {Process: []byte{0}}, {Process: []byte{1}}}
		var states []*chordv1.GrantResponse
		for i := range byte(replicas) {
			d := &chordv1.Deed{Arc: arcToProto(ring.FullArc()), Promised: ballot, Settled: ballot, Filled: ballot, Group: group}
			states = append(states, &chordv1.GrantResponse{Member: &chordv1.Member{Process: []byte{i}}, Holdings: []*chordv1.Holding{{Deed: d}}})
		}
		spoil(states[0].Member, states[0].Holdings[0].Deed)
		servers, err := replicaSet(states, ring.ID{})
		if (err == nil) != (name == "complete") || err == nil && !slices.Equal(servers, []int{2, 0, 1}) {
			t.Errorf("%s: got %v, %v", name, servers, err)
		}
	}
}

func TestWaitsAreBounded(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		o, began := options{timeout: time.Minute}, time.Now()
		err := o.await(t.Context(), "a test", func(context.Context) error { return errors.New("still behind") })
		if err == nil || !strings.Contains(err.Error(), "still behind") || time.Since(began) != o.timeout {
			t.Errorf("got %v after %v, want the condition's error after %v", err, time.Since(began), o.timeout)
		}
	})
}
