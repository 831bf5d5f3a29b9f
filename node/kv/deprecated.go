package kv

import (
	"time"
)

// Contact is a period during which a server was in contact with its cluster. It has no effect: a server may be down for
// any length of time, and is brought up to date when it returns.
type Contact struct {
	Since time.Time
	Until time.Time
	Lasts bool
}

// By converts another server's Contact to the local clock. theirs and ours are the readings of the two clocks at the
// same moment.
func (c Contact) By(theirs, ours time.Time) Contact {
	if c.Until.IsZero() {
		return c
	}
	ahead := ours.Sub(theirs)
	return Contact{c.Since.Add(ahead), c.Until.Add(ahead), c.Lasts}
}

// Misses always returns 0, because repair delivers every write that a server has missed.
func (c Contact) Misses(Contact) time.Duration { return 0 }

// Standing counts the servers that a server considers alive and dead. It has no effect: a key is writable whenever a
// majority of its replicas is available.
type Standing struct {
	Alive    int
	Dead     int
	Minority bool
}
