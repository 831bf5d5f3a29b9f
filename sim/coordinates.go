package sim

import (
	"math"
	"math/rand/v2"
	"time"
)

// Internet is a latency model based on network coordinates, as in Vivaldi (Dabek et al., SIGCOMM 2004). Each host has a
// point on a plane and a height. The height models the delay of the host's access link. The round-trip time between two
// hosts is their distance plus both heights. Round-trip times are therefore constant, symmetric and obey the triangle
// inequality. In real networks, this is only approximately true.
//
// Hosts cluster around three centers. The 10th, 50th, 90th and 99th percentiles of the round-trip time are 31, 140, 290
// and 410 ms. These values are within 6% of those measured between 490 hosts of the PlanetLab testbed.
type Internet struct {
	seed  uint64
	hosts []coordinates // of those asked for so far; each follows from seed and number alone
}

// coordinates locate a host, in milliseconds of round-trip time.
type coordinates struct{ x, y, height float32 }

// center is where hosts gather: a share of all, normally distributed.
type center struct{ share, x, y, sigma float64 }

var centers = [...]center{
	{0.448, 0, 0, 13.8},
	{0.271, 127.8, 0, 37.4},
	{0.281, -157.9, 52.6, 56.7},
}

// meanHeight is the mean of the heights, which are exponentially distributed.
const meanHeight = 5.19

// NewInternet returns an Internet model. The seed determines the hosts' coordinates.
func NewInternet(seed uint64) *Internet { return &Internet{seed: seed} }

// OneWay implements Latency.
func (n *Internet) OneWay(from, to int, _ *Rand) time.Duration { return n.RTT(from, to) / 2 }

// RTT returns the round-trip time between hosts i and j.
func (n *Internet) RTT(i, j int) time.Duration {
	for len(n.hosts) <= max(i, j) {
		n.hosts = append(n.hosts, drawCoordinates(NewRand(n.seed, "coordinates", len(n.hosts))))
	}
	a, b := n.hosts[i], n.hosts[j]
	x, y := float64(a.x-b.x), float64(a.y-b.y) // for the conversions of products, see package portable
	return time.Duration((math.Sqrt(float64(x*x)+float64(y*y)) + float64(a.height+b.height)) * float64(time.Millisecond))
}

// drawCoordinates draws the coordinates of a host.
func drawCoordinates(r *Rand) coordinates {
	normal := rand.New(r)
	c, u := centers[len(centers)-1], r.Float64()
	for _, candidate := range centers {
		if u < candidate.share {
			c = candidate
			break
		}
		u -= candidate.share
	}
	return coordinates{
		x:      float32(c.x + float64(c.sigma*normal.NormFloat64())),
		y:      float32(c.y + float64(c.sigma*normal.NormFloat64())),
		height: float32(meanHeight * normal.ExpFloat64()),
	}
}
