package peertable

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// An Estimate tracks the mean and the mean deviation of its samples [Jacobson 1988], within the precision that its
// gains of 1/8 and 1/4 allow.
func TestEstimateFollows(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, mean := range []time.Duration{200 * time.Microsecond, 5 * time.Millisecond, 140 * time.Millisecond, time.Second} {
		var trips RoundTrips
		for range 2000 {
			trips.Observe("a", mean/2+time.Duration(rng.Int64N(int64(mean)))) // uniform: its mean deviation is a quarter of its width
		}
		e := trips.Of("a")
		if d := (e.Mean() - mean).Abs(); d > mean/4 {
			t.Errorf("round trips around %v: mean %v", mean, e.Mean())
		}
		if d := (e.Dev() - mean/4).Abs(); d > mean/6 {
			t.Errorf("round trips around %v: deviation %v, want about %v", mean, e.Dev(), mean/4)
		}
	}
}

// The estimate adapts within a few samples when a peer becomes slower.
func TestEstimateAdapts(t *testing.T) {
	var trips RoundTrips
	for range 100 {
		trips.Observe("a", 10*time.Millisecond)
	}
	if e := trips.Of("a"); e.Mean()+4*e.Dev() > 11*time.Millisecond {
		t.Errorf("steady 10 ms: mean %v, deviation %v", e.Mean(), e.Dev())
	}
	for range 5 {
		trips.Observe("a", 100*time.Millisecond)
	}
	if e := trips.Of("a"); e.Mean()+4*e.Dev() < 100*time.Millisecond {
		t.Errorf("after five of 100 ms: mean %v, deviation %v", e.Mean(), e.Dev())
	}
}

// The table holds all peers in a ring of hundreds of servers, and its size stays bounded with tens of thousands.
func TestRoundTripsAreBounded(t *testing.T) {
	var trips RoundTrips
	if trips.Of("nobody") != 0 {
		t.Error("an Estimate of nobody")
	}
	addr := func(i int) string { return fmt.Sprintf("10.0.%d.%d:7400", i/250, i%250) }
	for i := range 200 {
		trips.Observe(addr(i), time.Duration(i+1)*time.Millisecond)
	}
	kept := 0
	for i := range 200 {
		if e := trips.Of(addr(i)); e.Mean().Round(time.Millisecond) == time.Duration(i+1)*time.Millisecond {
			kept++
		}
	}
	if kept < 190 {
		t.Errorf("%d of 200 peers are remembered", kept)
	}
	for i := range 50_000 {
		trips.Observe(addr(i), time.Millisecond)
	}
	if n := len(trips.Rows()); n > MostRows {
		t.Errorf("a table of %d rows", n)
	}
	if e := trips.Of(addr(49_999)); e.Mean() != time.Millisecond {
		t.Errorf("the last peer has %v", e.Mean())
	}
}

// Glimpse updates an estimate as Observe does, but never evicts a peer from a full table.
func TestGlimpse(t *testing.T) {
	var trips RoundTrips
	trips.Glimpse("a", 10*time.Millisecond)
	trips.Observe("b", 10*time.Millisecond)
	for range 50 {
		trips.Glimpse("b", 30*time.Millisecond)
	}
	trips.Glimpse("c", -time.Second)
	if a, b, c := trips.Of("a").Mean(), trips.Of("b").Mean(), trips.Of("c"); a != 10*time.Millisecond || b < 29*time.Millisecond || c != 0 {
		t.Errorf("got %v, %v and %v", a, b, c)
	}
	for i := range 100_000 {
		trips.Glimpse(fmt.Sprintf("10.0.%d.%d:7400", i/250, i%250), time.Second)
	}
	for addr, want := range map[string]time.Duration{"a": 10 * time.Millisecond, "b": trips.Of("b").Mean()} {
		if got := trips.Of(addr).Mean(); got != want {
			t.Errorf("%s has %v, want %v", addr, got, want)
		}
	}
	if n := len(trips.Rows()); n > MostRows {
		t.Errorf("a table of %d rows", n)
	}
}

func BenchmarkObserveRoundTrip(b *testing.B) {
	var trips RoundTrips
	b.ReportAllocs()
	for b.Loop() {
		trips.Observe("127.0.0.1:7400", 100*time.Microsecond)
	}
}

// TestPeerHash checks that addresses that differ in one digit do not share an estimate. Servers on one machine and
// simulated servers have such addresses.
func TestPeerHash(t *testing.T) {
	for _, form := range []string{"n%d", "127.0.0.1:%d", "10.0.0.%d:7400"} {
		seen := make(map[uint64]string)
		for i := range 1000 {
			addr := fmt.Sprintf(form, i)
			h := Hash(addr)
			if other, ok := seen[h]; ok {
				t.Errorf("%s and %s have the same hash", addr, other)
			}
			seen[h] = addr
		}
	}
}
