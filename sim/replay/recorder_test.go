package replay

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/btree"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

const churning = `
name: churning
nodes: 24
vnodes: 2
duration: 1m
series: 1s
node: {successors: 3}
churn:
  - {kind: poisson, joins: 0.2, crashes: 0.1, leaves: 0.1}
faults:
  - {kind: pause, at: 10s, for: 5s, count: 2}
  - {kind: crash, at: 20s, for: 10s, count: 2}
workload:
  - {op: lookup, rate: 3, retries: 1}
  - {op: lookup, rate: 3, style: recursive}
`

func scenario(t *testing.T, text string) sim.Scenario {
	t.Helper()
	s, err := sim.ParseScenario("test.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func run(t *testing.T, s sim.Scenario, o sim.Observer) *sim.Result {
	t.Helper()
	res, err := sim.Run(t.Context(), s, o)
	if err != nil {
		t.Fatal(err)
	}
	return res
}

func TestRecordingKeepsTheChecksum(t *testing.T) {
	s := scenario(t, churning+"checks: {every: 10s, ring: true}\n")
	plain := run(t, s, sim.Observer{})
	var pages [2][]byte
	for i := range pages {
		r := NewRecorder(s)
		res := run(t, s, r.Observe(sim.Observer{}))
		if res.Checksum != plain.Checksum || !slices.Equal(res.Checked, plain.Checked) {
			t.Errorf("recorded: checksum %x, checks %v; unrecorded: %x, %v", res.Checksum, res.Checked, plain.Checksum, plain.Checked)
		}
		pages[i] = r.Page(res)
	}
	if !bytes.Equal(pages[0], pages[1]) {
		t.Error("two recordings of the same run differ")
	}
}

// TestRecordingMatchesTheSimulator compares all nodes every second, although the recorder looks at one host per step.
func TestRecordingMatchesTheSimulator(t *testing.T) {
	s := scenario(t, churning)
	r := NewRecorder(s)
	run(t, s, r.Observe(sim.Observer{Row: func(row sim.Row) {
		running := map[ring.Ref]bool{}
		for _, h := range r.world.Hosts() {
			p := h.Process()
			if p == nil {
				continue
			}
			for _, ref := range p.Nodes() {
				running[ref] = true
				view, err := p.Neighbors(ref.ID)
				if err != nil {
					continue
				}
				m := r.members[ref]
				got := fmt.Sprint(m.status == paused, refs(m, fieldPredecessor), refs(m, fieldSuccessors), refs(m, fieldFingers))
				if want := fmt.Sprint(h.Paused(), []ring.Ref{view.Pred}, view.Succs, p.Fingers(ref.ID)); got != want {
					t.Errorf("%v at %v:\n got %s\nwant %s", ref, row.At, got, want)
				}
			}
		}
		for ref, m := range r.members {
			if m.status.inRing() && !running[ref] {
				t.Errorf("%v at %v: recorded as in the ring, but its server does not run", ref, row.At)
			}
		}
	}}))
	for _, want := range []status{joining, serving, paused, crashed, left} {
		if !slices.ContainsFunc(r.changes, func(c change) bool { return c.status == want }) {
			t.Errorf("no node had the status %d", want)
		}
	}
	for _, l := range r.lookups.sample {
		at := l.begin
		for _, h := range l.hops {
			if h.end < at || h.end > l.end {
				t.Fatalf("lookup %d from %v to %v has a hop that ends at %v", l.number, l.begin, l.end, h.end)
			}
			at = h.end
		}
	}
}

func refs(m *member, f field) (list []ring.Ref) {
	for _, n := range m.pointers[f] {
		list = append(list, n.ref)
	}
	return list
}

// TestSampleKeepsTrueSuccessors checks what the page relies on to judge the pointers of a sampled ring.
func TestSampleKeepsTrueSuccessors(t *testing.T) {
	s := scenario(t, `
preset: paper
nodes: 300
duration: 20s
series: 1s
node: {successors: 2}
churn: [{kind: poisson, joins: 3, crashes: 3}]
`)
	r := NewRecorder(s)
	r.stride, r.inRing = 10, btree.NewG(2, func(a, b *member) bool { return a.ref.ID.Less(b.ref.ID) })
	res := run(t, s, r.Observe(sim.Observer{Row: func(row sim.Row) {
		var live []*member
		for _, m := range r.members {
			if m.status.inRing() {
				live = append(live, m)
			}
		}
		slices.SortFunc(live, func(a, b *member) int { return a.ref.ID.Compare(b.ref.ID) })
		for i, m := range live {
			if next := live[(i+1)%len(live)]; m.tracked && !next.needed {
				t.Errorf("at %v, the page lacks %v, the true successor of %v", row.At, next.ref, m.ref)
			}
		}
	}}))
	if out := r.encode(res); len(out.Tracked) == 0 || len(out.Tracked) > len(r.members)/5 || len(out.IDs) == len(r.members) {
		t.Errorf("of %d nodes, %d are tracked and %d are included", len(r.members), len(out.Tracked), len(out.IDs))
	}
}

func TestLimits(t *testing.T) {
	for nodes, want := range map[int]int{maxNodes: 1, maxNodes + 1: 3, 1_000_000: 500} {
		if got := NewRecorder(sim.Scenario{Nodes: nodes, VNodes: 1}).stride; got != want {
			t.Errorf("%d nodes: one in %d is tracked, want one in %d", nodes, got, want)
		}
	}

	s := scenario(t, churning)
	r := NewRecorder(s)
	r.room = 300
	out := r.encode(run(t, s, r.Observe(sim.Observer{})))
	if last := r.changes[len(r.changes)-1].at.Microseconds(); out.End >= out.RunEnd || out.End != last {
		t.Errorf("a full recording ends at %d, its last change is at %d, and the run ends at %d", out.End, last, out.RunEnd)
	}

	s = scenario(t, "nodes: 4\nduration: 10s\nworkload: [{op: lookup, rate: 500}]")
	r = NewRecorder(s)
	out = r.encode(run(t, s, r.Observe(sim.Observer{})))
	n := len(out.Lookups)
	if out.Total <= maxLookups || n > maxLookups || n < maxLookups/2 || out.Lookups[n-1].At < (9*time.Second).Microseconds() {
		t.Errorf("%d of %d lookups are kept, the last at %d µs", n, out.Total, out.Lookups[n-1].At)
	}
}
