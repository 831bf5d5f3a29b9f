package env

import "github.com/chordkv/chord/internal/contract"

// Disposer returns the server's cache, or nil if it has none, or if the cache is an application's.
func (e *Env) Disposer() contract.Cache {
	d, _ := e.Events.Cache.(contract.Cache)
	return d
}
