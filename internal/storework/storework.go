// Package storework tells the simulator how much work a store has done, without adding to the public API of node/store.
package storework

// Digested returns how many records a *store.Memory has read so far to compute digests. Sums that came from its hash
// tree do not count. Package store sets Digested during initialization.
var Digested func(store any) int64
