package overlay

import "time"

// Clock is for tests of the package.
func (o *Overlay) Clock() time.Time {
	o.mu.Lock() // want "taking a mutex outside state.go is banned in node/internal/overlay; use a small method of node/internal/overlay/state.go (rule 5)"
	defer o.mu.Unlock()
	return time.Now() // want "time.Now is banned in node/internal/overlay; use Runtime.Now (rule 2)"
}
