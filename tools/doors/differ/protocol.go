package differ

import (
	"bufio"
	"math/rand/v2"
	"sync/atomic"
)

// Protocol describes a wire protocol to the tester.
type Protocol struct {
	Name     string
	Greeting Command // sent first on each connection; its reply is not compared

	// Command generates a random command. The same random source yields the same command, whatever the key names are.
	Command func(r *rand.Rand, keys []string) Command

	// Read reads the reply to a command.
	Read func(in *bufio.Reader) (string, error)

	// Plain removes server-specific details from a reply. It may be nil.
	Plain func(c Command, reply string) string

	// Same reports whether two unequal replies are equivalent, such as a key's TTL read a moment apart.
	Same func(c Command, got, want string) bool

	Documented []*Difference
}

// Command is a request that is sent as a unit and has one reply.
type Command struct {
	Text string   // as a person would type it
	Wire string   // as it is sent; may contain casMark
	Keys []string // the keys that the command refers to
}

// Difference is a known, accepted difference from the reference server. See docs/redis.md and docs/memcached.md.
type Difference struct {
	Reason string
	Is     func(c Command, got, want string) bool
	Parts  bool // the keys' contents diverge afterward, so they are no longer compared
	seen   atomic.Bool
}

// Seen reports whether the difference has occurred.
func (d *Difference) Seen() bool { return d.seen.Load() }

// one returns a random element of from.
func one[T any](r *rand.Rand, from []T) T { return from[r.IntN(len(from))] }
