// Package salvage lets a server monitor and control how its store removes corrupt blocks, without adding to the public
// API of node/store.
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

// SetReplicated gives a *store.Pebble a function that reports whether other servers replicate its records. Until then,
// the store assumes that it has the only copy. Package store sets SetReplicated during initialization.
var SetReplicated func(store any, replicated func() bool)
