// Package salvage lets a server ask its store whether the removal of corrupt blocks is failing, without adding to the
// public API of node/store.
package salvage

import "time"

// Failures describes the failed attempts since the last successful one.
type Failures struct {
	Count       int
	First, Last time.Time
	Err         error // of the last attempt
}

// FailuresOf returns the failures of a *store.Pebble. Package store sets it during initialization.
var FailuresOf func(store any) Failures
