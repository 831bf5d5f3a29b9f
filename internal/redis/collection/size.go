package collection

// Bounds on what EncodedSize reads.
const (
	exactSizeBytes = 4 << 20
	firstSamples   = 16
	maxSamples     = 256
)

// EncodedSize returns the size of the value that [Whole] would return. A large collection does not record that size, so
// its pages have to be read. Above about 4 MiB, the size is estimated from evenly spaced elements.
func (c *Collection) EncodedSize() int {
	if !c.Large() {
		return Empty + c.Size()
	}
	n := c.Len()
	estimate := func(samples int) int {
		indexes := make([]int, min(samples, n))
		for i := range indexes {
			indexes[i] = (2*i + 1) * n / (2 * len(indexes))
		}
		return sizeOf(c.Pick(indexes)) * n / max(len(indexes), 1)
	}
	size := estimate(firstSamples)
	if size <= exactSizeBytes {
		return Empty + sizeOf(c.All())
	}
	if samples := min(maxSamples, exactSizeBytes*n/size); samples > firstSamples {
		size = estimate(samples)
	}
	return Empty + size
}
