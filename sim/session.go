package sim

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/chordkv/chord/sim/internal/portable"
)

// sessions draws times from a Distribution.
type sessions struct {
	kind  string
	scale float64 // ns: mean of exponential, least value of pareto, lambda of weibull, median of lognormal, the value of constant
	shape float64
}

// newSessions works out the scale of a distribution from whichever of mean, median and scale is given.
func newSessions(d Distribution) (sessions, error) {
	s := sessions{kind: d.Kind, shape: d.Shape}
	if s.kind == "" {
		s.kind = DistExponential
	}
	if err := s.checkShape(d); err != nil {
		return sessions{}, err
	}
	given := 0
	for _, x := range []time.Duration{d.Mean, d.Median, d.Scale} {
		if x < 0 || x > maxDuration {
			return sessions{}, fmt.Errorf("the duration must be positive and at most %v, but is %v", maxDuration, x)
		}
		if x > 0 {
			given++
		}
	}
	if given != 1 {
		return sessions{}, errors.New("set exactly one of the fields \"mean\", \"median\" and \"scale\"")
	}
	switch {
	case d.Mean > 0:
		unit := s.unitMean()
		if math.IsInf(unit, 0) {
			return sessions{}, fmt.Errorf(`a pareto distribution with shape %v has no finite mean; set the field "median" or "scale" instead`, s.shape)
		}
		s.scale = float64(d.Mean) / unit
	case d.Median > 0:
		s.scale = float64(d.Median) / s.unit(0.5)
	default:
		s.scale = float64(d.Scale)
	}
	return s, nil
}

func (s sessions) checkShape(d Distribution) error {
	switch s.kind {
	case DistPareto, DistWeibull:
		if !(s.shape >= 0.05 && s.shape <= 100) {
			return fmt.Errorf("the shape of a %s distribution must be between 0.05 and 100, but is %v", s.kind, s.shape)
		}
	case distLogNormal:
		if !(s.shape >= 0.05 && s.shape <= 10) {
			return fmt.Errorf("the shape of a %s distribution must be between 0.05 and 10, but is %v", s.kind, s.shape)
		}
	case DistExponential, DistConstant:
		if s.shape != 0 {
			return fmt.Errorf("the field \"shape\" does not apply to the %s distribution", s.kind)
		}
		if s.kind == DistConstant && d.Mean == 0 {
			return errors.New(`a constant distribution takes its value from the field "mean", which is not set`)
		}
	default:
		return fmt.Errorf(`the field "kind" must be %s, %s, %s, %s or %s, but is %q`, DistExponential, DistPareto, DistWeibull, distLogNormal, DistConstant, s.kind)
	}
	return nil
}

// unitMean is the mean for scale 1, which may be infinite.
func (s sessions) unitMean() float64 {
	switch s.kind {
	case DistPareto:
		if s.shape <= 1 {
			return math.Inf(1)
		}
		return s.shape / (s.shape - 1)
	case DistWeibull:
		return portable.Gamma(1 + 1/s.shape)
	case distLogNormal:
		return portable.Exp(s.shape * s.shape / 2)
	}
	return 1
}

// unit is the quantile of u, 0 <= u < 1, for scale 1.
func (s sessions) unit(u float64) float64 {
	switch s.kind {
	case DistPareto:
		return portable.Pow(1-u, -1/s.shape)
	case DistWeibull:
		return portable.Pow(-portable.Log(1-u), 1/s.shape)
	case distLogNormal:
		return portable.Exp(s.shape * portable.NormalQuantile(u))
	case DistExponential:
		return -portable.Log(1 - u)
	}
	return 1
}

// quantile returns the time that a fraction u of the draws, 0 <= u < 1, does not exceed; at least 1ns, at most
// maxDuration.
func (s sessions) quantile(u float64) time.Duration {
	return clampDuration(s.scale * s.unit(u))
}

// clampDuration converts nanoseconds to a positive duration that cannot overflow the clock.
func clampDuration(ns float64) time.Duration {
	return time.Duration(min(max(ns, 1), float64(maxDuration)))
}
