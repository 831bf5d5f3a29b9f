package kv

import "context"

// Cache bounds the size of some keys by evicting them. It learns from the owner which keys are used, and makes writes
// wait until there is space. Its errors wrap ErrStoreFull. It is safe for concurrent use.
type Cache interface {
	// Bounded reports whether a key may be evicted. Reads of such a key go to its owner, which records the use.
	Bounded(key []byte) bool
	// Admit is called before the owner executes a client's operation, and may block. Unless it returns an error, the
	// owner calls done when the operation has ended.
	Admit(ctx context.Context, op *Op) (done func(), err error)
	// AdmitAll is the batch form of Admit. It either answers an operation with an error or passes it to serve, possibly
	// later and from another task.
	AdmitAll(ctx context.Context, ops []Op, answer func([]Answer), serve ServeFunc)
	// Touch records that a program has used a key.
	Touch(key []byte)
	// CheckGrowth returns an error if a program must not commit a put that adds data.
	CheckGrowth(put *Op) error
}

// ServeFunc executes operations on keys that the server owns, and passes each outcome to answer exactly once.
type ServeFunc func(ctx context.Context, ops []Op, answer func([]Answer))
