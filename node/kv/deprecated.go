package kv

import (
	"time"
)

// Contact is a period during which a server was in contact with its cluster. The type remains for compatibility and has
// no effect. A server may be down for any length of time, and is brought up to date when it returns.
type Contact struct {
	Since time.Time
	Until time.Time
	Lasts bool
}

// By converts the times in a Contact from another server's clock to the local clock. The first argument is a reading of
// the other server's clock. The second argument is a reading of the local clock at the same moment.
func (c Contact) By(theirs, ours time.Time) Contact {
	if c.Until.IsZero() {
		return c
	}
	ahead := ours.Sub(theirs)
	return Contact{c.Since.Add(ahead), c.Until.Add(ahead), c.Lasts}
}

// Misses always returns 0, and is kept only for compatibility. Callers no longer need to know for how long a server
// missed writes, because repair delivers those writes once the server is reachable again.
func (c Contact) Misses(Contact) time.Duration { return 0 }

// Standing counts the servers that one server considers alive, and those that it considers dead. The type remains only
// for compatibility: the counts do not affect which writes a server accepts.
type Standing struct {
	Alive    int
	Dead     int
	Minority bool
}
