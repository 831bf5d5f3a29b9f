// Package wait lets a test wait for a condition, in real or in virtual time.
package wait

import (
	"testing"
	"time"
)

// Timeout is how long a condition may take before a test gives up on it.
const Timeout = time.Minute

// For calls check until it returns nil. After Timeout, it fails the test with the last error.
func For(t testing.TB, check func() error) {
	t.Helper()
	pause := 10 * time.Millisecond
	for deadline := time.Now().Add(Timeout); ; time.Sleep(pause) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
		pause = min(pause+pause/10, 100*time.Millisecond) // in virtual time, polling is the main cost of a long wait
	}
}
