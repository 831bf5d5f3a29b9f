// Package peertable provides a small, lock-free cache that holds one 64-bit word per peer ([Table], in peertable.go).
// The package also uses that cache to track round-trip times ([RoundTrips], in roundtrip.go).
//
// Each word is read and written atomically, and contains the hash of its peer's address. Entries can be evicted, and
// concurrent updates can be lost, so callers must use the data only as a hint.
package peertable
