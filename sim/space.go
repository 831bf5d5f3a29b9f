package sim

import (
	"math"
	"time"
)

// Space is the three-dimensional latency model of the Chord paper (ToN 2003, section V-F). Hosts are uniformly random
// points in a cube, and the latency between two hosts is proportional to their distance. Latencies are therefore
// constant, symmetric and obey the triangle inequality.
type Space struct {
	seed  uint64
	side  float64 // of the cube, in nanoseconds
	hosts []point // of those asked for so far; each follows from seed and number alone
}

// point is a point of the unit cube.
type point [3]float64

// cubeDistance is the mean distance between two random points of a unit cube (Robbins' constant).
const cubeDistance = 0.661707

// NewSpace returns a Space with the given mean one-way latency. The seed determines the hosts' positions.
func NewSpace(seed uint64, mean time.Duration) *Space {
	return &Space{seed: seed, side: float64(mean) / cubeDistance}
}

// OneWay implements Latency.
func (s *Space) OneWay(from, to int, _ *Rand) time.Duration {
	for len(s.hosts) <= max(from, to) {
		r := NewRand(s.seed, "space", len(s.hosts))
		s.hosts = append(s.hosts, point{r.Float64(), r.Float64(), r.Float64()})
	}
	a, b := &s.hosts[from], &s.hosts[to]
	x, y, z := a[0]-b[0], a[1]-b[1], a[2]-b[2]
	return time.Duration(s.side * math.Sqrt(float64(x*x)+float64(y*y)+float64(z*z))) // see package portable
}
