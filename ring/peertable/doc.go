// Package peertable provides a small, lock-free cache that holds one word of data per peer, and a table of round-trip
// times that is built on it.
package peertable
