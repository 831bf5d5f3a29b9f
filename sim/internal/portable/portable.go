// Package portable computes elementary functions with the same result on every processor.
//
// The last bit of math.Exp, math.Log and the functions built on them depends on the processor: some have versions in
// assembly, and the compiler may fuse x*y + z into one instruction that rounds once instead of twice. One bit can move
// a simulated event by a nanosecond, and so change a run. This package uses only operations that IEEE 754 defines
// exactly. It converts each product explicitly before adding to it, which forbids the fusion.
package portable

import "math"

// Log returns the natural logarithm of a finite x > 0.
func Log(x float64) float64 {
	m, exponent := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, exponent = m+m, exponent-1
	}
	// log m = 2 (s + s³/3 + s⁵/5 + ...), and |s| < 0.18.
	s, sum := (m-1)/(m+1), 0.0
	for k := 21.0; k > 0; k -= 2 {
		sum = float64(sum*s*s) + 2/k
	}
	return float64(float64(exponent)*math.Ln2) + float64(s*sum)
}

// Exp returns e to the power of a finite x.
func Exp(x float64) float64 {
	x = min(max(x, -800), 800) // beyond these limits, the result is 0 or infinite anyway
	k := math.Round(x / math.Ln2)
	rest, sum := x-float64(k*math.Ln2), 1.0
	for n := 14.0; n > 0; n-- {
		sum = 1 + sum*rest/n
	}
	return math.Ldexp(sum, int(k))
}

// Pow returns x to the power of y, for x > 0. For x = 0, it returns 0.
func Pow(x, y float64) float64 {
	if x == 0 {
		return 0
	}
	return Exp(float64(y * Log(x)))
}

// Gamma returns the gamma function of x > 0, by Stirling's series.
func Gamma(x float64) float64 {
	divisor := 1.0
	for ; x < 20; x++ { // the series is exact enough only for a large x
		divisor *= x
	}
	square := x * x
	series := (1.0/12 - (1.0/360-(1.0/1260-1.0/1680/square)/square)/square) / x
	return math.Sqrt(2*math.Pi/x) * Exp(float64(x*Log(x))-x+series) / divisor
}

// NormalQuantile returns the value below which a share u of the standard normal distribution lies, limited to ±8.
func NormalQuantile(u float64) float64 {
	x := 0.0
	for step := 4.0; step > 1e-13; step = float64(step / 2) {
		// Marsaglia (2004): Φ(x) = 1/2 + φ(x) (x + x³/3 + x⁵/15 + ...)
		sum := 0.0
		for term, k := x, 3.0; sum+term != sum; k += 2 {
			sum, term = sum+term, term*x*x/k
		}
		switch excess := sum*Exp(float64(-x*x/2))/math.Sqrt(2*math.Pi) - (u - 0.5); {
		case excess > 0:
			x -= step
		case excess < 0:
			x += step
		}
	}
	return x
}
