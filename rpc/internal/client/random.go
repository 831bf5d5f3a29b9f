package client

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
)

// random supplies backoff jitter and the choices among equally good servers. It is safe for concurrent use.
var random = rand.New(source{})

// seeded replaces the runtime's generator while a test has called Seed.
var seeded atomic.Pointer[lockedPCG]

type lockedPCG struct {
	mu  sync.Mutex
	pcg *rand.PCG
}

type source struct{}

func (source) Uint64() uint64 {
	s := seeded.Load()
	if s == nil {
		return rand.Uint64()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pcg.Uint64()
}

// Seed makes all clients draw from a generator with the given seed until restore is called. It is for tests.
func Seed(seed uint64) (restore func()) {
	previous := seeded.Swap(&lockedPCG{pcg: rand.NewPCG(seed, 0)})
	return func() { seeded.Store(previous) }
}
