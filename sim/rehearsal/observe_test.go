package rehearsal

import (
	"math"
	"strings"
	"testing"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// observe returns what the servers of a model would report. Servers marked as old report no inventory.
func observe(m *model, old []bool) *Observation {
	o := &Observation{}
	for i, s := range m.members {
		status := &chordv1.StatusResponse{
			Addr: s.Addr, Process: s.ID[:], Replicas: 3, WriteQuorum: 2, ReadQuorum: 2, Store: storePebble,
			Records: int64(math.Round(m.held[i].records)), DiskBytes: int64(m.held[i].bytes),
		}
		inventory := &chordv1.Inventory{Successors: 16, GraceMs: 3000, Usage: &chordv1.Usage{
			Program: uint64(i + 1), UptimeNs: int64(2 * time.Second), CpuNs: int64(time.Second), Cores: 4, Reads: 200,
		}}
		for k, n := range m.now.nodes {
			if n.Addr != s.Addr {
				continue
			}
			before, data := m.now.nodes[(k+len(m.now.nodes)-1)%len(m.now.nodes)], m.data.between(m.now.bounds(k))
			status.Nodes = append(status.Nodes, &chordv1.NodeStatus{
				Self: &chordv1.Ref{Id: n.ID[:], Zone: uint32(n.Zone)}, Predecessor: &chordv1.Ref{Addr: before.Addr}, Settled: true,
				Successors: make([]*chordv1.Ref, min(16, len(m.now.nodes)-1)),
			})
			inventory.Segments = append(inventory.Segments, &chordv1.Segment{
				Arc: &chordv1.Arc{After: before.ID[:], Through: n.ID[:]}, Records: int64(math.Round(data.records)), Bytes: int64(data.bytes),
			})
		}
		if old[i] {
			inventory = nil
		}
		o.Earlier = append(o.Earlier, &chordv1.ObserveResponse{Inventory: &chordv1.Inventory{Usage: &chordv1.Usage{Program: uint64(i + 1)}}})
		o.Later = append(o.Later, &chordv1.ObserveResponse{Status: status, Inventory: inventory})
	}
	return o
}

func TestObservedRingHasTheServersRecords(t *testing.T) {
	source := testRing("a", "b", "a", "b", "a")
	source.Data = []Segment{{formatPosition(1 << 62), 500_000, 5e7}, {formatPosition(1<<62 + 1), 500_000, 5e7}}
	real := modelOf(t, source)
	for name, c := range map[string]struct {
		old     []bool
		assumed string
	}{
		"current": {marked(5), ""},
		"mixed":   {marked(5, 1, 2), "too old to report their settings and CPU use: s1 and s2"},
		"old":     {marked(5, 0, 1, 2, 3, 4), "100% of the ring could not be counted"},
	} {
		o := observe(real, c.old)
		for i, s := range o.Later {
			if s.Inventory != nil {
				s.Inventory.Zone = source.Servers[i].Zone
			}
		}
		r, err := o.Ring()
		if err != nil {
			t.Fatal(name, err)
		}
		if assumed := strings.Join(r.Assumed, " "); !strings.Contains(assumed, c.assumed) || c.assumed == "" && assumed != "" {
			t.Errorf("%s: assumed %q, want %q", name, assumed, c.assumed)
		}
		if s := r.Servers[0]; !c.old[0] && (s.CPU != 0.5 || s.Reads != 100) {
			t.Errorf("%s: got %+v, want half a core and 100 reads per second", name, s)
		}
		for i, got := range modelOf(t, r).held {
			if want := real.held[i].records; math.Abs(got.records-want) > 0.01*want {
				t.Errorf("%s: server %d has %.0f records, want %.0f", name, i, got.records, want)
			}
		}
	}
}

func TestSilentServer(t *testing.T) {
	real := modelOf(t, unzoned(5))
	o := observe(real, marked(5))
	o.Earlier, o.Later, o.Silent = o.Earlier[:4], o.Later[:4], []string{"s4"}
	if _, err := o.Ring(); err == nil || !strings.Contains(err.Error(), "s4 does not respond") {
		t.Errorf("without gossip: got %v, want an error about s4", err)
	}
	id := real.members[4].ID
	o.Known = []*chordv1.Acquaintance{{Addr: "s4", Process: id[:], Vnodes: 4, State: "alive"}}
	r, err := o.Ring()
	if err != nil || len(r.Servers) != 5 || !r.Servers[4].Down {
		t.Fatalf("got %+v, %v; want s4 to be down", r, err)
	}
	m := modelOf(t, r)
	if got, want := m.fail(marked(5, 0, 4)).noQuorum, real.fail(marked(5, 0, 4)).noQuorum; math.Abs(got-want) > 0.01 {
		t.Errorf("a second failure makes %v unavailable, want %v", got, want)
	}
}

func TestSustainedCopyRate(t *testing.T) {
	for _, c := range []struct {
		rates []float64
		want  int64
	}{{[]float64{0, 9e6, 0}, 0}, {[]float64{10, 10, 10}, 0}, {[]float64{1e6, 5e6, 6e6, 4e6, 1e5}, 6e6}} {
		var samples []*chordv1.Sample
		for _, rate := range c.rates {
			samples = append(samples, &chordv1.Sample{RepairedBytes: rate})
		}
		if got := sustainedCopyRate(samples); got != c.want {
			t.Errorf("%v: got %d, want %d", c.rates, got, c.want)
		}
	}
}
