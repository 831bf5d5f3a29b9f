package vivaldi

import (
	"math"
	"time"
)

// Coordinate is a server's network coordinate, packed into 40 bits. Each axis takes 13 bits and the height takes 10
// bits, all in units of [Unit]. The remaining 4 bits hold the estimated relative error, in units of 1/15. An error of 0
// marks an unset coordinate.
//
// Every bit pattern is a valid Coordinate, so a coordinate from a peer needs no validation. Even the most distant
// position is only a few seconds of round-trip time from the origin.
type Coordinate uint64

// Unit is the resolution of a Coordinate, as a round-trip time.
const Unit = time.Millisecond / 2

const (
	axisBits   = 13
	heightBits = 10
	errorBits  = 4
	axisMax    = 1<<(axisBits-1) - 1
	heightMax  = 1<<heightBits - 1
	errorMax   = 1<<errorBits - 1
)

// The tuning constants from section 3 of the paper: how strongly one sample moves the position and the error estimate.
const (
	vivaldiMove  = 0.25
	vivaldiLearn = 0.25
)

// Position is the floating-point form of a Coordinate. X, Y and Height are in units of Unit, and Error is the estimated
// relative error of predictions, from 0 to 1.
type Position struct{ X, Y, Height, Error float64 }

// Newcomer is the initial network position of a server that has not measured any round trips. It lies at the origin and
// has the maximum error estimate.
var Newcomer = Position{Error: 1}

// Coordinate rounds the position to a Coordinate.
func (p Position) Coordinate() Coordinate {
	axis := func(v float64) uint64 {
		return uint64(int64(math.RoundToEven(min(max(v, -axisMax), axisMax)))) & (1<<axisBits - 1)
	}
	height := uint64(math.RoundToEven(min(p.Height, heightMax)))
	share := uint64(math.RoundToEven(min(max(p.Error*errorMax, 1), errorMax)))
	return Coordinate(axis(p.X)<<(axisBits+heightBits+errorBits) | axis(p.Y)<<(heightBits+errorBits) | height<<errorBits | share)
}

// position is the inverse of Position.Coordinate.
func (c Coordinate) position() Position {
	axis := func(shift int) float64 { return float64(int64(c) << (64 - axisBits - shift) >> (64 - axisBits)) }
	return Position{
		X: axis(axisBits + heightBits + errorBits), Y: axis(heightBits + errorBits),
		Height: float64(c >> errorBits & heightMax), Error: float64(c&errorMax) / errorMax,
	}
}

// IsZero reports whether c holds no coordinate.
func (c Coordinate) IsZero() bool { return c&errorMax == 0 }

// Error returns the estimated relative error of predictions, from nearly 0 to 1.
func (c Coordinate) Error() float64 { return float64(c&errorMax) / errorMax }

// RoundTrip predicts the round-trip time between two servers.
func (c Coordinate) RoundTrip(to Coordinate) time.Duration {
	apart, _, _ := c.position().span(to.position())
	return time.Duration(apart * float64(Unit))
}

// span returns the distance between two positions, including both heights. It also returns the vector in the plane that
// leads from the other position to p.
func (p Position) span(to Position) (apart, dx, dy float64) {
	dx, dy = p.X-to.X, p.Y-to.Y
	return math.Sqrt(float64(dx*dx)+float64(dy*dy)) + p.Height + to.Height, dx, dy
}

// Observe returns the position updated with one measurement. The first two arguments are the measured round-trip time
// to a peer and that peer's coordinate. The third argument is an arbitrary number, which selects the direction to move
// in if the two positions coincide.
//
// Observe returns the same result on every machine, so that simulations are reproducible. Explicit float64 conversions
// keep the compiler from using fused multiply-add, which only some processors have.
//
// Observe deviates from the Vivaldi paper in two ways. First, a round trip below one millisecond counts as one
// millisecond, because the resolution is limited. Second, the predicted round trip is capped at three times the
// measured round trip. The prediction error is then at most two round trips, and one measurement corrects at most a
// quarter of that error. A peer that reports a false coordinate can therefore move this position by at most half a
// round trip.
func (p Position) Observe(rtt time.Duration, to Coordinate, direction uint64) Position {
	trip := max(float64(rtt)/float64(Unit), 2)
	other := to.position()
	apart, dx, dy := p.span(other)
	weight := p.Error / (p.Error + other.Error)
	wrong := min(math.Abs(apart-trip)/trip, 1)
	p.Error += float64((wrong - p.Error) * vivaldiLearn * weight)
	force := vivaldiMove * weight * max(trip-apart, -2*trip)
	if dx == 0 && dy == 0 {
		dy, dx = math.Sincos(float64(direction%360) * math.Pi / 180)
		apart++
	}
	p.X = min(max(p.X+float64(force*dx)/apart, -axisMax), axisMax)
	p.Y = min(max(p.Y+float64(force*dy)/apart, -axisMax), axisMax)
	p.Height = min(max(p.Height+float64(force*(p.Height+other.Height))/apart, minHeight), heightMax)
	return p
}

// minHeight is positive because Observe changes a height in proportion to the heights, so heights of 0 would never
// grow.
const minHeight = 0.2
