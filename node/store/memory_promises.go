package store

import (
	"slices"
	"sync"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// memoryPromises is the election state of a Memory. It is allocated on first use, because most of the simulator's
// stores never need it.
type memoryPromises struct {
	mu    sync.Mutex
	birth uint64
	all   []kv.Promise // sorted by the end of their key ranges
}

// own returns the election state, and allocates it if necessary.
func (m *Memory) own() *memoryPromises {
	if m.promises.Load() == nil {
		m.promises.CompareAndSwap(nil, new(memoryPromises))
	}
	return m.promises.Load()
}

// Birth returns the replica's generation ID, or 0 if SetBirth has not been called. It implements kv.Store.
func (m *Memory) Birth() uint64 {
	d := m.promises.Load()
	if d == nil {
		return 0
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.birth
}

// SetBirth initializes the store as a new replica: it stores the given generation ID and deletes all election state. It
// implements kv.Store.
func (m *Memory) SetBirth(birth uint64) error {
	d := m.own()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.birth, d.all = birth, nil
	return nil
}

// Deeds returns the stored election state, as one kv.Promise per key range. It implements kv.Store.
func (m *Memory) Deeds() ([]kv.Promise, error) {
	d := m.promises.Load()
	if d == nil {
		return nil, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.all), nil
}

// SetDeeds atomically updates the stored state of the elections that choose each key range's owner. The state consists
// of one kv.Promise per key range. The first argument lists the key ranges whose state to delete, and identifies each
// range by its end position. After deleting that state, SetDeeds stores the kv.Promise values in the second argument.
// SetDeeds implements kv.Store.
func (m *Memory) SetDeeds(gone []ring.ID, promises []kv.Promise) error {
	d := m.own()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, through := range gone {
		if i, found := d.find(through); found {
			d.all = slices.Delete(d.all, i, i+1)
		}
	}
	for _, promise := range promises {
		i, found := d.find(promise.Arc.Through)
		if !found {
			d.all = slices.Insert(d.all, i, kv.Promise{})
		}
		d.all[i] = promise
	}
	return nil
}

func (d *memoryPromises) find(through ring.ID) (i int, found bool) {
	return slices.BinarySearchFunc(d.all, through, func(d kv.Promise, id ring.ID) int { return d.Arc.Through.Compare(id) })
}
