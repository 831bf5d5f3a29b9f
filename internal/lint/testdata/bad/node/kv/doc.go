// Package kv has the method that only two packages may call.
package kv

// Op is an operation.
type Op struct{}

// Again marks a retry.
func (*Op) Again() {}

func resend(op *Op) {
	op.Again() // want "Op.Again is banned in node/kv; use internal/contract/retry"
}
