package contract

import "github.com/chordkv/chord/node/kv"

// Cache is everything that a server uses of Chord's own kv.Cache. It lets the tombstones of a cache be purged before
// the grace period has passed, because at a high rate of evictions they would take more memory than the cache.
type Cache interface {
	kv.Cache
	// Evicts reports whether a record belongs to a database that evicts keys to keep the store from filling.
	Evicts(key, value []byte) bool
	// Caches reports whether a record belongs to a database whose tombstones may be purged early.
	Caches(key, value []byte) bool
	// Disposable reports whether the tombstone of a key may be purged early, as far as the key shows. Besides the keys of
	// caches, that includes the internal keys that do not name their database.
	Disposable(key []byte) bool
	// MemoryLimit returns the size of an in-memory store at which the writes of caches stop, or 0.
	MemoryLimit() int64
	// ReplicasFull asks for evictions, because full replicas have rejected records of that size.
	ReplicasFull(bytes int64)
	// MayOverdraw reports whether the quota of a key's database has some of its reserve left.
	MayOverdraw(key []byte) bool
}
