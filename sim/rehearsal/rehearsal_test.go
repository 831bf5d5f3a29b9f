package rehearsal

import (
	"context"
	"encoding/hex"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

// testRing returns a ring with a million evenly spread records, and one server in each of the given zones.
func testRing(zones ...string) *Ring {
	r := defaultRing()
	r.Data = []Segment{{formatPosition(0), 1_000_000, 1_000_000_000}}
	for i, zone := range zones {
		id := ring.Hash([]byte{byte(i)})
		r.Servers = append(r.Servers, Server{Addr: fmt.Sprint("s", i), ID: hex.EncodeToString(id[:16]), VNodes: 4, Zone: zone})
	}
	return r
}

func unzoned(n int) *Ring { return testRing(make([]string, n)...) }

func modelOf(t *testing.T, r *Ring) *model {
	t.Helper()
	if err := r.Validate(); err != nil {
		t.Fatal(err)
	}
	m, err := newModel(t.Context(), r, 1)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func marked(n int, servers ...int) []bool {
	marks := make([]bool, n)
	for _, s := range servers {
		marks[s] = true
	}
	return marks
}

func figureOf(t *testing.T, a *Answer, name string) Span {
	t.Helper()
	i := slices.IndexFunc(a.Figures, func(f Figure) bool { return f.Name == name })
	if i < 0 {
		t.Fatalf("no figure %s in %q", name, a.Paragraphs)
	}
	return a.Figures[i].Span
}

func near(a, b float64) bool { return math.Abs(a-b) <= 1e-6*max(1, math.Abs(b)) }

// TestFailureAgreesWithSimulatedServers stores keys on simulated servers, crashes some of them, and compares the keys
// that can still be read, and the records of each server after the repair, with the calculation.
func TestFailureAgreesWithSimulatedServers(t *testing.T) {
	for name, c := range map[string]struct {
		ring    *Ring
		victims []int
	}{
		"one of five":   {unzoned(5), []int{3}},
		"two of five":   {unzoned(5), []int{0, 3}},
		"zone":          {testRing("a", "b", "c", "a", "b", "c"), []int{1, 4}},
		"unequal zones": {testRing("a", "a", "a", "b", "b", "c"), []int{5}},
	} {
		t.Run(name, func(t *testing.T) {
			keys := make([][]byte, 200)
			for i := range keys {
				keys[i] = fmt.Appendf(nil, "key-%d", i)
			}
			c.ring.Data = pointsOf(keys)
			m := modelOf(t, c.ring)
			f := m.fail(marked(len(m.Servers), c.victims...))
			unavailable, records := crashSimulated(t, m, keys, c.victims)
			if !near(f.noQuorum*float64(len(keys)), float64(unavailable)) {
				t.Errorf("%d keys are unavailable, but %v were predicted", unavailable, f.noQuorum*float64(len(keys)))
			}
			for i, real := range records {
				if !near(f.held[i].records, float64(real)) {
					t.Errorf("server %d has %d records, but %v were predicted", i, real, f.held[i].records)
				}
			}
		})
	}
}

// pointsOf returns segments that describe the positions of keys exactly.
func pointsOf(keys [][]byte) (segments []Segment) {
	for _, key := range keys {
		at := position(ring.Hash(key))
		segments = append(segments, Segment{Through: formatPosition(at - 1)}, Segment{formatPosition(at), 1, 100})
	}
	slices.SortFunc(segments, func(a, b Segment) int { return strings.Compare(a.Through, b.Through) })
	return segments
}

func crashSimulated(t *testing.T, m *model, keys [][]byte, victims []int) (unavailable int, records []int64) {
	w, err := sim.New(m.options(m.members, 1))
	if err == nil {
		err = w.Bootstrap(len(m.members))
	}
	if err != nil {
		t.Fatal(err)
	}
	failures := func(kind node.Kind) (failed int) {
		h := readyHosts(w, 0, 1)[0]
		w.Gather(len(keys), func(i int) {
			_ = h.Call(func() {
				ctx, cancel := w.WithTimeout(context.Background(), attemptTimeout)
				defer cancel()
				if _, err := h.Process().Do(ctx, node.Op{Kind: kind, Key: keys[i]}); err != nil {
					failed++
				}
			})
		})
		return failed
	}
	w.Go(func() {
		if failed := failures(node.OpPut); failed > 0 {
			t.Errorf("%d puts have failed", failed)
		}
		w.Sleep(time.Second)
		for _, v := range victims {
			w.Host(v).Kill()
		}
		w.Sleep(30 * time.Second)
		unavailable = failures(node.OpGet)
		for _, h := range w.Hosts() {
			if records = append(records, 0); h.Running() {
				records[h.Number()] = h.Store().Stats().Records
			}
		}
	})
	if err := w.Run(time.Minute); err != nil || w.Close() != nil || records == nil {
		t.Fatalf("the simulation has not finished: %v", err)
	}
	return unavailable, records
}

func TestQuorumSettings(t *testing.T) {
	r := unzoned(5)
	r.WriteQuorum = 3
	m := modelOf(t, r)
	if f := m.fail(marked(5, 0)); f.noQuorum != 0 || !near(f.degraded, m.held[0].share) {
		t.Errorf("with all replicas required: %v lose their quorum and %v are degraded, want 0 and %v", f.noQuorum, f.degraded, m.held[0].share)
	}
	r.WriteQuorum, r.Replicas = 0, 1
	m = modelOf(t, r)
	if f := m.fail(marked(5, 0)); !near(f.lost, m.held[0].share) || f.copied.records != 0 {
		t.Errorf("with one replica: %v are lost and %v are copied, want %v and 0", f.lost, f.copied.records, m.held[0].share)
	}
}

// TestExposureEqualsSecondFailure compares the shortcuts for further failures with the failure of both servers.
func TestExposureEqualsSecondFailure(t *testing.T) {
	m, worst := modelOf(t, unzoned(6)), 0.0
	for first := range m.Servers {
		exposed := m.fail(marked(6, first)).during.byServer
		for second, share := range exposed {
			if want := m.fail(marked(6, first, second)).noQuorum; !near(share, want) {
				t.Errorf("after %d, server %d: got %v, want %v", first, second, share, want)
			}
			worst = max(worst, share)
		}
	}
	if _, share := m.worstPair(m.down()); !near(share, worst) || worst == 0 {
		t.Errorf("the worst pair has %v, want %v", share, worst)
	}
	m.now.eachFailure(m.data, func(failed, other int, d duty) {
		if want := m.fail(marked(6, failed)).held[other].share; !near(d.stored, want) {
			t.Errorf("without %d, server %d stores %v, want %v", failed, other, d.stored, want)
		}
	})
}

// TestJoinRangesHold draws other rings than the rehearsal did, with and without a cluster of half the records.
func TestJoinRangesHold(t *testing.T) {
	testtier.FullOnly(t)
	const rings = 200
	clustered := []Segment{{formatPosition(1 << 60), 500_000, 0}, {formatPosition(1<<60 + 1), 500_000, 0}}
	m := modelOf(t, unzoned(3))
	added := m.newcomers(2, "")
	draw := func(purpose string, n int) (draws []growth) {
		for i := range n {
			g, err := m.grow(t.Context(), added, sim.NewRand(1, purpose, i))
			if err != nil {
				t.Fatal(err)
			}
			draws = append(draws, g)
		}
		return draws
	}
	stated, others := draw("stated", 20), draw("other", rings)
	for _, data := range [][]Segment{m.Data, clustered} {
		m.Data = data
		m = modelOf(t, m.Ring)
		for _, draws := range [][]growth{stated, others} {
			for i := range draws {
				draws[i].held = m.place(draws[i].members, nil).held(m.data)
			}
		}
		a := &Answer{}
		m.tellGrowth(added, stated, a)
		for _, g := range others {
			for i, h := range a.Holdings {
				if real := g.held[i].records; real < h.After.Low-1 || real > h.After.High+1 {
					t.Errorf("%s has %.0f records, outside %+v", h.Addr, real, h.After)
				}
			}
		}
	}
}

func TestNewcomersBalanceZones(t *testing.T) {
	var zones []string
	for _, s := range modelOf(t, testRing("a", "a", "b", "c")).newcomers(3, "") {
		zones = append(zones, s.Zone)
	}
	if want := []string{"b", "c", "a"}; !slices.Equal(zones, want) {
		t.Errorf("got %v, want %v", zones, want)
	}
}

func TestRestoreTime(t *testing.T) {
	r := unzoned(5)
	r.RepairRate = 1_000_000
	for i := range r.Servers {
		r.Servers[i].Grace = new(10 * time.Second)
	}
	m, a := modelOf(t, r), &Answer{}
	f := m.fail(marked(5, 0))
	m.tellCopying(f, a)
	// Four servers share the copying, so the busiest sends between a quarter and all of it.
	all := f.copied.bytes / 1e6
	if got := figureOf(t, a, "restored_seconds"); got.Low <= 10 || got.Low > got.Expected || got.Expected < 10+all/4 || got.Expected > 10+all {
		t.Errorf("got %+v for %v s of copying after 10 s", got, all)
	}
	m.RepairRate, a = 0, &Answer{}
	m.tellCopying(f, a)
	if got := figureOf(t, a, "restored_seconds"); got.Low != 10 || !math.IsNaN(got.Expected) || len(a.Unknown) != 1 {
		t.Errorf("without a rate: got %+v and %q, want only a lower bound", got, a.Unknown)
	}
}

func TestRingFileRoundTrip(t *testing.T) {
	r := testRing("a", `b: "#1"`)
	r.Growth, r.ForgetDead, r.CopyRate, r.SyncLatency, r.Assumed = 2.5, time.Hour, 5, 40*time.Microsecond, []string{`Some: "text".`}
	r.Data = append(r.Data, Segment{"1234e56789012345", 3, 4})
	r.Servers = append(r.Servers, Server{
		Addr: "[::1]:7400", Version: "1.0", Down: true, Store: storeMemory, Grace: new(time.Duration(0)),
		UsedBytes: 1 << 40, FreeBytes: 2, Cores: 3, CPU: 0.004, Reads: 5e7, Writes: 6, SentBytes: 7,
	})
	got, err := ParseRing(r.YAML())
	if err != nil || !reflect.DeepEqual(got, r) {
		t.Errorf("got %+v, %v from\n%s", got, err, r.YAML())
	}
}

func TestBadRingFiles(t *testing.T) {
	const one, entry = "servers: [{addr: a}]\n", `{through: "00000000000000ff"}`
	for text, want := range map[string]string{
		"":                                           "at least one server",
		"servers: [{addr: a, down: true}]":           "at least one server",
		"servers: [{addr: a}, {addr: a}]":            "another server has the address",
		"servers: [{addr: a, id: xyz}]":              "32 hexadecimal digits",
		"servers: [{addr: a, cpu: .nan}]":            "must be a number",
		"servers: [{addr: a, cpu: -1}]":              "not negative",
		"servers: [{addr: a, vnodes: -1}]":           "vnodes",
		"servers: [{addr: a, zones: b}]":             "unknown field",
		one + "replicas: 0":                          "replicas must be at least 1",
		one + "growth: 0":                            "growth",
		one + `data: [{through: "12"}]`:              "16 hexadecimal digits",
		one + "data: [{records: -1}]":                "must not be negative",
		one + "gossip-pace: 1ns":                     "gossip-pace",
		one + "successors: 1000000000000":            "successors",
		one + "write-quorum: 4":                      "write-quorum",
		one + "data: [" + entry + ", " + entry + "]": "greater than",
	} {
		if _, err := ParseRing([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", text, err, want)
		}
	}
}

// TestSizingRuleWithZones checks the rule in docs/sizing.md against every failure of a server or a zone.
func TestSizingRuleWithZones(t *testing.T) {
	testtier.FullOnly(t)
	for _, c := range []struct{ zones, each int }{{3, 2}, {3, 3}, {3, 4}} {
		r := defaultRing()
		r.Data = testRing().Data
		for i := range c.zones * c.each {
			r.Servers = append(r.Servers, Server{Addr: fmt.Sprint("s", i), Zone: fmt.Sprint(i % c.zones)})
		}
		m, n, fullest := modelOf(t, r), len(r.Servers), 0.0
		for i, victim := range r.Servers {
			zone := make([]bool, n)
			for k, s := range r.Servers {
				zone[k] = s.Zone == victim.Zone
			}
			for _, held := range slices.Concat(m.fail(marked(n, i)).held, m.fail(zone).held) {
				fullest = max(fullest, held.share)
			}
		}
		rule := min(1, 1.5*max(1/float64(c.each-1), 3/float64(n-c.each)))
		if fullest > rule+1e-9 {
			t.Errorf("%+v: the fullest server stores %.3f of the data, but the rule allows %.3f", c, fullest, rule)
		}
	}
}
