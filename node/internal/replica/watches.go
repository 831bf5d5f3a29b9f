package replica

import (
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/watch"
	"github.com/chordkv/chord/node/kv"
)

// Watches returns the watches of clients, made when the first one comes.
func (r *Replica) Watches() *watch.Watches {
	if w := r.Watched.Load(); w != nil {
		return w
	}
	r.Watched.CompareAndSwap(nil, &watch.Watches{ByKey: make(map[string][]*watch.Watch)})
	return r.Watched.Load()
}

// apply is Store.Apply, and wakes the watches of the keys.
func (r *Replica) apply(records []kv.Record) ([]kv.Version, error) {
	if mutant.Invariants {
		r.checkPlaces(records)
	}
	write := r.beginWrite(records)
	versions, err := r.Store.Apply(records)
	r.endWrite(write, err)
	r.Stir(records)
	return versions, err
}

// Replace is Store.Replace, and wakes the watches of the keys.
func (r *Replica) Replace(records []kv.Record, stored []kv.Version) ([]bool, error) {
	if mutant.Invariants {
		r.checkPlaces(records)
	}
	write := r.beginWrite(records)
	done, err := r.Store.Replace(records, stored)
	r.endWrite(write, err)
	r.Stir(records)
	return done, err
}

// Stir wakes the watches of the keys of records.
func (r *Replica) Stir(records []kv.Record) {
	if w := r.Watched.Load(); w != nil {
		WakeAll(w.Stir(len(records), func(i int) kv.Entry { return records[i].Entry() }))
	}
}

// stirExpired wakes the watches of keys whose values were taken out.
func (r *Replica) stirExpired(keys [][]byte) {
	if w := r.Watched.Load(); w != nil {
		WakeAll(w.Stir(len(keys), func(i int) kv.Entry { return kv.Entry{Key: keys[i]} }))
	}
}

// StirAll wakes all watches, because the neighbors of the process, and so its ranges, have changed.
func (r *Replica) StirAll() {
	if w := r.Watched.Load(); w != nil {
		WakeAll(w.StirAll())
	}
}

func WakeAll(wakes []func()) {
	for _, wake := range wakes {
		wake()
	}
}
