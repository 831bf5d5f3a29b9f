//go:build invariants

package store

// invariants makes a store panic when a caller passes a key without its ring position.
const invariants = true
