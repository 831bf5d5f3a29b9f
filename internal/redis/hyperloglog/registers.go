package hyperloglog

import "math"

// Registers is the decoded union of any number of sketches. The zero value is empty.
type Registers [registerCount]uint8

// Include raises each register to its value in s. After an error, r must not be used.
func (r *Registers) Include(s *Sketch) error {
	encoded := s.b[headerBytes:]
	if s.Dense() {
		for index := range r {
			r[index] = max(r[index], denseAt(encoded, index))
		}
		return nil
	}
	rest := r[:]
	for len(encoded) > 0 {
		next, size := decodeRun(encoded)
		if size == 0 || next.length > len(rest) {
			return ErrCorrupt
		}
		if next.value > 0 {
			for i := range next.length {
				rest[i] = max(rest[i], next.value)
			}
		}
		encoded, rest = encoded[size:], rest[next.length:]
	}
	if len(rest) > 0 {
		return ErrCorrupt
	}
	return nil
}

// Count estimates the number of distinct elements, with the improved estimator of Otmar Ertl's "New cardinality
// estimation algorithms for HyperLogLog sketches".
func (r *Registers) Count() int64 {
	const m, alpha = registerCount, 1 / (2 * math.Ln2)
	var histogram [registerMask + 1]int
	for _, value := range r {
		histogram[value]++
	}
	z := m * tau(1-float64(histogram[maxRank])/m)
	for rank := maxRank - 1; rank > 0; rank-- {
		z = (z + float64(histogram[rank])) / 2
	}
	z += m * sigma(float64(histogram[0])/m)
	estimate := math.Round(alpha * m * m / z)
	if estimate >= math.MaxInt64 { // only for registers that were written with SET or SETRANGE
		return math.MaxInt64
	}
	return int64(estimate)
}

// sigma corrects the estimate for the fraction x of registers that are zero.
func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	sum := x
	for weight := 1.0; ; weight *= 2 {
		x *= x
		next := sum + x*weight
		if next == sum {
			return sum
		}
		sum = next
	}
}

// tau corrects the estimate for saturated registers. The fraction of the other registers is x.
func tau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	sum := 1 - x
	for weight := 0.5; ; weight /= 2 {
		x = math.Sqrt(x)
		next := sum - (1-x)*(1-x)*weight
		if next == sum {
			return sum / 3
		}
		sum = next
	}
}
