// Package segments describes how the records of a store are distributed over the ring.
//
// Keys are not always spread evenly: all keys with one hash tag share a position. [Of] therefore divides key ranges
// where the density of records changes. It counts records with the store's hash tree, so its cost hardly depends on the
// size of the store.
package segments
