package replica

import (
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/watch"
	"github.com/chordkv/chord/node/kv"
)

// Watches returns the registry of client watches, which is allocated on first use.
func (r *Replica) Watches() *watch.Watches {
	if w := r.Watched.Load(); w != nil {
		return w
	}
	r.Watched.CompareAndSwap(nil, &watch.Watches{ByKey: make(map[string][]*watch.Watch)})
	return r.Watched.Load()
}

// apply calls Store.Apply without checking any ballot. It tracks the records until they are durable, and wakes the
// watches of their keys.
func (r *Replica) apply(records []kv.Record) ([]kv.Version, error) {
	if mutant.Invariants {
		r.checkPlaces(records)
	}
	r.replacing(records)
	write := r.beginWrite(records)
	versions, err := r.Store.Apply(records)
	r.endWrite(write, err)
	r.Stir(records)
	return versions, err
}

// Replace is like apply, but calls Store.Replace.
func (r *Replica) Replace(records []kv.Record, stored []kv.Version) ([]bool, error) {
	if mutant.Invariants {
		r.checkPlaces(records)
	}
	r.replacing(records)
	write := r.beginWrite(records)
	done, err := r.Store.Replace(records, stored)
	r.endWrite(write, err)
	r.Stir(records)
	return done, err
}

func (r *Replica) replacing(records []kv.Record) {
	if hook := r.Hooks.Replacing; hook != nil {
		hook(records)
	}
}

// Stir wakes the watches of the records' keys.
func (r *Replica) Stir(records []kv.Record) {
	if w := r.Watched.Load(); w != nil {
		WakeAll(w.Stir(len(records), func(i int) kv.Entry { return records[i].Entry() }))
	}
}

// stirExpired wakes the watches of keys whose TTL has expired.
func (r *Replica) stirExpired(keys [][]byte) {
	if w := r.Watched.Load(); w != nil {
		WakeAll(w.Stir(len(keys), func(i int) kv.Entry { return kv.Entry{Key: keys[i]} }))
	}
}

// StirAll wakes all watches, so that each can check whether this server still owns its keys.
func (r *Replica) StirAll() {
	if w := r.Watched.Load(); w != nil {
		WakeAll(w.StirAll())
	}
}

// WakeAll calls each of the functions.
func WakeAll(wakes []func()) {
	for _, wake := range wakes {
		wake()
	}
}
