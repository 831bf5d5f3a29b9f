// Package prefetch asks the CPU to load memory into its cache in the background.
//
// A lookup in a large table spends most of its time waiting for memory. If a batch prefetches the entries of all its
// keys before it uses the first one, those waits overlap.
package prefetch
