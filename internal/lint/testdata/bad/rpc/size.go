package rpc

import "sync"

// Crowded has more fields than one can keep in mind.
type Crowded struct { // want "Crowded has 21 fields, want at most 20; group related fields into their own types"
	mu                               sync.Mutex
	a, b, c, d, e, f, g, h, i, j     int
	k, l, m, n, o, p, q, r, s, other int
}

func (c *Crowded) lock() { c.mu.Lock() }
