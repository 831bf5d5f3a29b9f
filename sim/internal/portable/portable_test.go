package portable

import (
	"math"
	"testing"
)

// The functions agree with package math, and have the same bits on every processor.
func TestFunctions(t *testing.T) {
	var bits uint64
	check := func(name string, x, got, want, tolerance float64) {
		if !(math.Abs(got-want) <= tolerance*math.Abs(want)) {
			t.Fatalf("%s of %v: got %v, want %v", name, x, got, want)
		}
		bits = bits*0x100000001b3 ^ math.Float64bits(got)
	}
	for i := 1; i < 2000; i++ {
		u, wide := float64(i)/2000, float64(i-1000)/7
		check("Log", u, Log(u), math.Log(u), 1e-15)
		check("Log", math.Ldexp(u, i-1000), Log(math.Ldexp(u, i-1000)), math.Log(math.Ldexp(u, i-1000)), 1e-15)
		check("Exp", wide, Exp(wide), math.Exp(wide), 1e-13)
		check("Pow", u, Pow(u, -20), math.Pow(u, -20), 1e-13)
		check("Gamma", float64(i)/50, Gamma(float64(i)/50), math.Gamma(float64(i)/50), 1e-12)
		check("NormalQuantile", u, NormalQuantile(u), math.Sqrt2*math.Erfinv(2*u-1), 1e-9)
	}
	check("Exp", -1e9, Exp(-1e9), 0, 0)
	check("Pow", 0, Pow(0, 2), 0, 0)
	check("NormalQuantile", 1e-9, NormalQuantile(1e-9), -5.997807015, 1e-6)
	check("NormalQuantile", 0, NormalQuantile(0), -8, 0.05)
	if want := uint64(0xeb7848aa8fcd801a); bits != want {
		t.Errorf("the hash of all results is %#x, want %#x", bits, want)
	}
}
