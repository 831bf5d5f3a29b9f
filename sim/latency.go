package sim

import (
	"time"

	"github.com/chordkv/chord/sim/internal/portable"
)

// newLatency makes the model that a scenario asks for. seed decides where hosts are. Errors: those of ReadMatrix.
func newLatency(spec LatencySpec, seed uint64) (Latency, error) {
	mean := spec.Mean
	if mean == 0 {
		mean = 50 * time.Millisecond
	}
	switch spec.Model {
	case LatencyConstant:
		return Constant(mean), nil
	case LatencyUniform:
		return UniformLatency{spec.Min, spec.Max}, nil
	case LatencyExponential:
		return Exponential(mean), nil
	case LatencySpace:
		return NewSpace(seed, mean), nil
	case LatencyMatrix:
		return readMatrix(spec.File, spec.Unit)
	}
	return NewInternet(seed), nil
}

// meanRoundTrip returns the mean time of a message from one host to another and back. For a random model of another
// package, it returns one sample.
func meanRoundTrip(l Latency, a, b int) time.Duration {
	switch l := l.(type) {
	case UniformLatency:
		return l.Min + l.Max
	case Exponential:
		return 2 * time.Duration(l)
	}
	r := NewRand(uint64(a), "round trip", b)
	return l.OneWay(a, b, r) + l.OneWay(b, a, r)
}

// Constant is a latency model in which every message has the same delay.
type Constant time.Duration

// OneWay implements Latency.
func (c Constant) OneWay(int, int, *Rand) time.Duration { return time.Duration(c) }

// UniformLatency draws the latency of each message uniformly from Min to Max, inclusive.
type UniformLatency struct{ Min, Max time.Duration }

// OneWay implements Latency.
func (u UniformLatency) OneWay(_, _ int, r *Rand) time.Duration {
	return u.Min + time.Duration(r.Float64()*float64(u.Max-u.Min+1))
}

// Exponential is a latency model that draws each message's delay from an exponential distribution. The value of an
// Exponential is the mean delay. The Chord paper (ToN 2003, section V-A) uses this model with a mean of 50 ms.
type Exponential time.Duration

// OneWay implements Latency.
func (e Exponential) OneWay(_, _ int, r *Rand) time.Duration {
	return time.Duration(-float64(e) * portable.Log(1-r.Float64()))
}

// OneWay implements Latency.
func (m *Matrix) OneWay(from, to int, _ *Rand) time.Duration {
	return m.oneWay[from%m.n*m.n+to%m.n]
}

var (
	_ Latency = Constant(0)
	_ Latency = UniformLatency{}
	_ Latency = Exponential(0)
	_ Latency = (*Matrix)(nil)
	_ Latency = (*Internet)(nil)
	_ Latency = (*Space)(nil)
)
