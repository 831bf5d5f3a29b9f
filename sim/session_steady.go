package sim

import (
	"math"
	"time"

	"github.com/chordkv/chord/sim/internal/portable"
)

// This file describes sessions in their steady state. A nil *sessions stands for a duration of 0.

// mustSessions returns nil for a distribution that is not set. The scenario has been validated.
func mustSessions(d Distribution) *sessions {
	if d == (Distribution{}) {
		return nil
	}
	s, err := newSessions(d)
	if err != nil {
		panic("sim: " + err.Error())
	}
	return &s
}

func (s *sessions) draw(r *Rand) time.Duration {
	if s == nil {
		return 0
	}
	return s.quantile(r.Float64())
}

// mean returns nanoseconds, and may be infinite.
func (s *sessions) mean() float64 {
	if s == nil {
		return 0
	}
	return float64(s.scale * s.unitMean())
}

// residual draws the rest of the session that is in progress at a random moment. Such a moment falls into a session in
// proportion to the session's length, and uniformly within it. Without a finite mean there is no steady state, so a new
// session begins.
func (s *sessions) residual(r *Rand) time.Duration {
	if s == nil || s.kind == DistExponential || math.IsInf(s.mean(), 1) {
		return s.draw(r)
	}
	length := 1.0
	switch s.kind {
	case DistPareto:
		length = portable.Pow(1-r.Float64(), -1/(s.shape-1))
	case DistWeibull:
		length = portable.Pow(drawGamma(r, 1+1/s.shape), 1/s.shape)
	case distLogNormal:
		length = portable.Exp(s.shape*s.shape) * s.unit(r.Float64())
	}
	return clampDuration(s.scale * length * (1 - r.Float64()))
}

// drawGamma draws from a gamma distribution with a shape of at least 1, by the method of Marsaglia and Tsang.
func drawGamma(r *Rand, shape float64) float64 {
	d := shape - 1.0/3
	// Bound: nearly every candidate is accepted.
	for {
		x, u := portable.NormalQuantile(r.Float64()), 1-r.Float64()
		root := 1 + x/math.Sqrt(9*d)
		v := float64(root * root * root)
		if v > 0 && portable.Log(u) < float64(x*x/2)+float64(d*(1-v+portable.Log(v))) {
			return d * v
		}
	}
}

// cyclesIn returns the arguments of Effect.expect for the number of cycles in a period. A cycle consists of an uptime, a
// downtime and a fixed time. The mean is 0 if there is no steady state.
func cyclesIn(period time.Duration, on, off *sessions, fixed time.Duration) (mean, dispersion float64) {
	if period <= 0 {
		return 0, 1
	}
	return float64(period) / (on.mean() + off.mean() + float64(fixed)), max(1, on.dispersion(period), off.dispersion(period))
}

// dispersion estimates the ratio of the variance to the mean for the number of sessions in a period. For long periods,
// that is the squared coefficient of variation.
func (s *sessions) dispersion(period time.Duration) float64 {
	switch {
	case s == nil:
		return 0
	case s.kind == DistWeibull:
		return math.Gamma(1+2/s.shape)/(s.unitMean()*s.unitMean()) - 1
	case s.kind == distLogNormal:
		return math.Expm1(s.shape * s.shape)
	case s.kind == DistPareto: // the variance may be infinite, but only so many sessions fit into the period
		return min(1/(s.shape*max(0, s.shape-2)), 1+float64(period)/s.scale)
	}
	return 1
}
