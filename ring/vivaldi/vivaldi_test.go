package vivaldi

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// A position survives packing into 40 bits, up to the resolution.
func TestCoordinateIsPacked(t *testing.T) {
	for _, p := range []Position{
		{Error: 1},
		{X: 1, Y: -1, Height: 3, Error: 1. / errorMax},
		{X: -axisMax, Y: axisMax, Height: heightMax, Error: 1},
	} {
		c := p.Coordinate()
		if got := c.position(); got != p || c >= 1<<40 || c.IsZero() {
			t.Errorf("%+v comes back as %+v, by %#x", p, got, uint64(c))
		}
	}
	if c := (Position{X: 1e9, Y: math.Inf(-1), Height: 1e9, Error: 1e-9}).Coordinate(); c.position() != (Position{axisMax, -axisMax, heightMax, 1. / errorMax}) {
		t.Errorf("what is out of bounds becomes %+v", c.position())
	}
	a, b := Position{X: 60, Height: 10, Error: 1}.Coordinate(), Position{Y: -80, Height: 20, Error: 1}.Coordinate()
	if got, want := a.RoundTrip(b), 65*time.Millisecond; got != want || b.RoundTrip(a) != want {
		t.Errorf("the round trip is %v one way and %v the other, want %v", got, b.RoundTrip(a), want)
	}
}

// A position stays finite and within bounds, whatever coordinates the peers report. One sample moves it by at most half
// a round trip if the prediction was too long, and by at most a quarter of the error if it was too short.
func TestCoordinateWithstandsClaims(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	p := Newcomer
	for range 100_000 {
		claim := Coordinate(rng.Uint64() & (1<<40 - 1))
		if claim.IsZero() {
			continue
		}
		rtt := time.Duration(rng.Int64N(int64(time.Second)))
		before := p
		p = p.Observe(rtt, claim, rng.Uint64())
		moved := math.Hypot(p.X-before.X, p.Y-before.Y) * float64(Unit)
		if limit := max(rtt, time.Millisecond)/2 + Unit; moved > float64(limit) {
			t.Fatalf("a round trip of %v to %+v moves %+v to %+v", rtt, claim.position(), before, p)
		}
		inside := math.Abs(p.X) <= axisMax && math.Abs(p.Y) <= axisMax && p.Height >= minHeight && p.Height <= heightMax && p.Error > 0 && p.Error <= 1
		if !inside { // NaN is not inside either
			t.Fatalf("%+v after a claim to be at %+v", p, claim.position())
		}
	}
}

// Two servers with the same position move apart, for any value of direction.
func TestCoordinatesComeApart(t *testing.T) {
	a, b := Newcomer, Newcomer
	for i := range uint64(100) {
		a = a.Observe(100*time.Millisecond, b.Coordinate(), i)
		b = b.Observe(100*time.Millisecond, a.Coordinate(), i)
	}
	if got := a.Coordinate().RoundTrip(b.Coordinate()); (got - 100*time.Millisecond).Abs() > 5*time.Millisecond {
		t.Errorf("they are %v apart, want 100 ms: %+v and %+v", got, a, b)
	}
}
