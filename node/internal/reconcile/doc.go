// Package reconcile synchronizes the records of a key range between this server and one peer.
//
// The caller decides when and in which direction to synchronize. Start with Comparison.Perform.
package reconcile
