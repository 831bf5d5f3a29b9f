package overlay

import "sync"

// Above is what the package needs from those that import it.
type Above interface{ Changed() }

// Overlay has a mutex.
type Overlay struct {
	mu    sync.Mutex
	above Above
}

// Change tells above what it must tell later.
func (o *Overlay) Change() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.above.Changed() // want "a call of Peers.Neighbors (through Changed) in state.go is banned in node/internal/overlay; use a call from outside the state file, where no lock is held (rule 5)"
}
