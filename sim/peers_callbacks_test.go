package sim_test

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// holdsLocalWrites reads the state in node/internal/serve/state_hold.go, which no API reports.
func holdsLocalWrites(p *node.Process) bool {
	server := reflect.ValueOf(p).Elem().FieldByName("server").Elem()
	return server.FieldByName("loop").FieldByName("held").Int() > 0
}

// Simulated servers take the paths of busy real servers, under faults and with all checks of the data.
func TestPipelinesTakeProductionPaths(t *testing.T) {
	skipUnderRace(t)
	s, err := sim.ReadScenario("testdata/pipelines.yaml")
	if err != nil {
		t.Fatal(err)
	}
	taken := map[string]int64{"HeldLocal": 0}
	var checksums []uint64
	for _, s.Seed = range testtier.Pick([]uint64{1, 1}, []uint64{1, 1, 2, 3, 4, 5, 6, 7, 8}) {
		var w *sim.World
		_, err := sim.Run(t.Context(), s, sim.Observer{
			Start: func(started *sim.World) { w = started },
			End: func(*sim.Operation) {
				if slices.ContainsFunc(w.Hosts(), func(h *sim.Host) bool { return h.Running() && holdsLocalWrites(h.Process()) }) {
					taken["HeldLocal"]++
				}
			},
		})
		if err != nil {
			t.Fatalf("seed %d: %v", s.Seed, err)
		}
		checksums = append(checksums, w.Checksum())
		counts := reflect.ValueOf(w.CallbackCounts())
		for i := range counts.NumField() {
			taken[counts.Type().Field(i).Name] += counts.Field(i).Int()
		}
	}
	t.Log(taken)
	for path, n := range taken {
		if n == 0 {
			t.Errorf("no run took the path %s", path)
		}
	}
	if checksums[0] != checksums[1] {
		t.Errorf("two runs of one seed have the checksums %x", checksums[:2])
	}
}

// A call leaves when the real transport would send it. The network has no latency here, except where a case needs it.
func TestCallbackPacing(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		calls   string          // made at one instant
		latency time.Duration   // one way
		want    []time.Duration // when the callbacks run
		applies uint64          // messages
	}{
		{"write", 0, []time.Duration{0}, 1},
		{"spare spare", 0, []time.Duration{50 * ms, 50 * ms}, 1},
		{"spare write spare", 0, []time.Duration{0, 0, 50 * ms}, 2},
		{"spare flush spare", 0, []time.Duration{0, 50 * ms}, 2},
		{"spare large-spare", 0, []time.Duration{0, 0}, 1},
		{"spare read", 0, []time.Duration{0, 0}, 1},
		{"spare blocking-read", 0, []time.Duration{0}, 1},
		{"read read", ms / 4, []time.Duration{ms / 2, ms}, 0},
		{"read spare read", 2 * ms, []time.Duration{4 * ms, 5 * ms, 5 * ms}, 1},
		{"canceled-spare", ms, []time.Duration{0}, 0},
	} {
		t.Run(test.calls, func(t *testing.T) {
			o := sim.DefaultOptions()
			o.Latency, o.SyncLatency = sim.Constant(test.latency), 0
			w := newRing(t, 2, o)
			h, to := w.Host(0), node.Member{Addr: w.Host(1).Addr()}
			var got []time.Duration
			ended := func() { got = append(got, w.Now()) }
			ctx, wants := context.Background(), []node.Want{{Key: []byte("k")}}
			parts := func(bytes int) []node.Part {
				return []node.Part{{Records: []node.Record{{Key: []byte("k"), Value: make([]byte, bytes)}}}}
			}
			h.Go(func() {
				for call := range strings.FieldsSeq(test.calls) {
					switch call {
					case "write", "spare":
						h.Callbacks().StartExchange(ctx, to, parts(1), call == "spare", func([]node.PartAnswer) { ended() })
					case "large-spare":
						h.Callbacks().StartExchange(ctx, to, parts(100<<10), true, func([]node.PartAnswer) { ended() })
					case "canceled-spare":
						canceled, cancel := context.WithCancel(ctx)
						cancel()
						h.Callbacks().StartExchange(canceled, to, parts(1), true, func(answers []node.PartAnswer) {
							if err := answers[0].Err; !errors.Is(err, node.ErrNotSent) {
								t.Errorf("got %v, want ErrNotSent", err)
							}
							ended()
						})
					case "flush":
						h.Callbacks().Flush(to.Addr)
					case "read":
						h.Callbacks().StartFetch(ctx, to, wants, func([]node.Found, error) { ended() })
					case "blocking-read":
						_, _ = h.Peers().Fetch(ctx, to, node.Ballot{}, wants)
					}
				}
			})
			run(t, w, 60*ms)
			if applies := w.Stats().Requests[sim.MethodApply].Messages; !slices.Equal(got, test.want) || applies != test.applies {
				t.Errorf("got callbacks at %v and %d Apply messages, want %v and %d", got, applies, test.want, test.applies)
			}
		})
	}
}

func TestCallbackMustNotBlock(t *testing.T) {
	w, err := sim.New(sim.DefaultOptions())
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Bootstrap(2); err != nil {
		t.Fatal(err)
	}
	h, ctx := w.Host(0), context.Background()
	h.Callbacks().StartFetch(ctx, node.Member{Addr: w.Host(1).Addr()}, []node.Want{{Key: []byte("k")}}, func([]node.Found, error) {
		_ = h.Runtime().Sleep(ctx, time.Millisecond)
	})
	_ = w.RunFor(10 * time.Second) // Close returns the same error
	if err := w.Close(); err == nil || !strings.Contains(err.Error(), "callback of an RPC blocks in Sleep") {
		t.Errorf("got %v, want a report of the blocking callback", err)
	}
}
