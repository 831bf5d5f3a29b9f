package env

// Disposer is an optional extension of kv.Cache. It lets the tombstones of a cache be purged before the grace period
// has passed, because at a high rate of evictions they would take more memory than the cache.
type Disposer interface {
	// Evicts reports whether a record belongs to a database that evicts keys to keep an in-memory store from filling.
	Evicts(key, value []byte) bool
	// Disposable reports whether the tombstone of a key may be purged early.
	Disposable(key []byte) bool
	// Disposing is called before tombstones are purged early. The cache must then reject the retries of earlier writes
	// to disposable keys, because the owner could no longer tell whether those writes were applied.
	Disposing()
}

// Disposer returns the server's Disposer, or nil.
func (e *Env) Disposer() Disposer {
	d, _ := e.Events.Cache.(Disposer)
	return d
}
