package serve

import (
	"maps"
	"slices"
	"sync"
)

// activeLogs holds the keys for which this server has recently committed a head with a log; see checkpoint.go.
type activeLogs struct {
	mu    sync.Mutex
	grown map[string]bool // true if the log has grown since the last call of takeIdle
}

// add records that the log of a key has grown. It reports true if there was no key, and the caller must then arrange
// for a call of takeIdle.
func (l *activeLogs) add(key []byte) (first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.grown == nil {
		l.grown = make(map[string]bool)
	}
	first = len(l.grown) == 0
	if !l.grown[string(key)] {
		l.grown[string(key)] = true
	}
	return first
}

// takeIdle removes and returns the keys whose logs have not grown since its previous call. If more is true, keys
// remain, and the caller must arrange for another call.
func (l *activeLogs) takeIdle() (idle []string, more bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(l.grown)) {
		if l.grown[key] {
			l.grown[key] = false
			continue
		}
		delete(l.grown, key)
		idle = append(idle, key)
	}
	return idle, len(l.grown) > 0
}
