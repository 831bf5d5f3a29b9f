// Package peertable provides a small, lock-free cache that holds one 64-bit word per peer ([Table]). The package also
// uses that cache to track round-trip times ([RoundTrips]).
package peertable
