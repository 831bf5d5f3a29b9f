package env

// Disposer is an optional extension of kv.Cache. It lets the tombstones of a cache be purged before the grace period
// has passed, because at a high rate of evictions they would take more memory than the cache.
type Disposer interface {
	// Evicts reports whether a record belongs to a database that evicts keys to keep the store from filling.
	Evicts(key, value []byte) bool
	// Caches reports whether a record belongs to a database whose tombstones may be purged early.
	Caches(key, value []byte) bool
	// Disposable reports whether the tombstone of a key may be purged early, as far as the key shows. Besides the keys of
	// caches, that includes the internal keys that do not name their database.
	Disposable(key []byte) bool
}

// Disposer returns the server's Disposer, or nil.
func (e *Env) Disposer() Disposer {
	d, _ := e.Events.Cache.(Disposer)
	return d
}
