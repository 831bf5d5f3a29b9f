package collection

import (
	"math/rand/v2"
	"time"
)

// Runtime supplies the time and random numbers, so that a simulation can be repeated. A node.Tag is a Runtime.
type Runtime interface {
	Now() time.Time
	Uint64() uint64
}

// systemRandom is the source of random numbers without a Runtime. Tests replace it with a seeded one.
var systemRandom = rand.Uint64

type system struct{}

func (system) Now() time.Time { return time.Now() }
func (system) Uint64() uint64 { return systemRandom() }

func (s *Sizes) runtime() Runtime {
	if s.Runtime == nil {
		return system{}
	}
	return s.Runtime
}

// Random returns a generator that draws from the collection's [Runtime].
func (c *Collection) Random() *rand.Rand { return rand.New(c.sizes.runtime()) }
