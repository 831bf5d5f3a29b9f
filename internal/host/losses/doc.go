// Package losses remembers that a ring may have lost writes, until an operator acknowledges that, or peers have
// replayed all that was missed.
//
// The record is not stored under a key, because it is needed exactly when keys are lost. Every server keeps a copy in
// its data directory instead. A server exchanges its copy with a few peers for as long as it has an open entry, which
// both spreads the entry and fetches its acknowledgement. A ring without open entries sends nothing.
package losses
