package door

import (
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

var gatherEpoch = time.Unix(1e9, 0)

// gatherRequest adds a request of a connection whose earlier requests have all taken the same time.
func gatherRequest(g *gatherer, ops int, usual time.Duration) *requestPace {
	pace := &requestPace{flight: new(flight)}
	for range 100 {
		pace.answered(usual)
	}
	g.add(&request{ops: make([]node.Op, ops)}, pace, gatherEpoch)
	return pace
}

// sendBatch sends n requests, of which some stay in flight.
func sendBatch(g *gatherer, n, unanswered int) {
	var paces []*requestPace
	for range n {
		paces = append(paces, gatherRequest(g, 1, time.Millisecond))
	}
	g.take(gatherEpoch)
	for _, pace := range paces[unanswered:] {
		pace.answered(time.Millisecond)
	}
}

func TestGatheredBatchSize(t *testing.T) {
	for _, test := range []struct {
		name      string
		earlier   [][2]int // the arguments of sendBatch
		ops, want int
	}{
		{"first request", nil, 1, 1},
		{"few clients", [][2]int{{1, 1}, {2, 0}}, 1, 1},
		{"steady clients", [][2]int{{10, 0}, {10, 0}}, 1, 10},
		{"overlapping batches merge", [][2]int{{5, 4}, {3, 0}}, 1, 7},
		{"stuck requests are forgotten", [][2]int{{20, 20}, {5, 0}, {5, 0}}, 1, 5},
		{"the load has ended", [][2]int{{20, 0}, {1, 0}}, 1, 1},
		{"pipelines", [][2]int{{20, 0}}, maxGathered / 2, 2},
	} {
		var g gatherer
		for _, batch := range test.earlier {
			sendBatch(&g, batch[0], batch[1])
		}
		for due := false; !due; due = g.due(gatherEpoch) {
			gatherRequest(&g, test.ops, time.Millisecond)
		}
		if got := len(g.take(gatherEpoch)); got != test.want {
			t.Errorf("%s: the batch has %d requests, want %d", test.name, got, test.want)
		}
	}
}

func TestFastestConnectionEndsTheWait(t *testing.T) {
	var g gatherer
	sendBatch(&g, 20, 0)
	for _, step := range []struct{ usual, want time.Duration }{
		{time.Second, maxGatherWait},
		{100 * time.Microsecond, 200 * time.Microsecond},
		{time.Millisecond, 200 * time.Microsecond},
	} {
		gatherRequest(&g, 1, step.usual)
		if end := gatherEpoch.Add(step.want); g.due(end.Add(-time.Microsecond)) || !g.due(end) {
			t.Errorf("after a request that takes %v, the batch waits %v, want %v", step.usual, g.deadline.Sub(gatherEpoch), step.want)
		}
	}
}
