package watch

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/chordkv/chord/node/kv"
)

// MaxPrefixWatches bounds the watches of prefixes in a process: each may have a batch of keys in memory, and each write
// is compared with all their prefixes.
const MaxPrefixWatches = 256

// Watches are the open watches of a process.
type Watches struct {
	Mu       sync.Mutex
	ByKey    map[string][]*Watch
	keys     int // how many watches ByKey has
	Prefixes []*Watch
}

// Watch is one call of Process.Watch or Process.WatchPrefix. It waits while wake is set.
type Watch struct {
	in      *Watches
	pending bool          // something was stored, or the neighbors changed, while it did not wait
	wake    func()        // ends the wait; nil: it does not wait
	changes changes       // only of the watch of a key
	Untold  prefixChanges // only of the watch of a prefix
}

// untold has the changes that the watch of a prefix has not told its client yet, as far as there is capacity for them.
type prefixChanges struct {
	prefix   string
	capacity int // how many keys Entries may have
	bytes    int // how many bytes of keys there is still capacity for

	Entries []kv.Entry
	at      map[string]int // the index of each key in Entries
	lost    bool           // there was no capacity, and changes were forgotten: the watch has to list all keys again
	moved   bool           // the process has got other neighbors, or the watch is new
}

// note remembers that a record was stored. If there is no capacity, it forgets all that it had remembered, and begins
// again with this record. It copies the key, which may be a part of a long message.
func (u *prefixChanges) note(e kv.Entry) {
	if i, ok := u.at[string(e.Key)]; ok {
		if e.Version.Newer(u.Entries[i].Version) {
			u.Entries[i].Version = e.Version
		}
		return
	}
	if len(u.Entries) == u.capacity || len(e.Key) > u.bytes {
		u.bytes += sizeOf(u.Entries)
		u.Entries, u.lost = nil, true
		clear(u.at)
	}
	e.Key = slices.Clone(e.Key)
	u.at[string(e.Key)] = len(u.Entries)
	u.Entries = append(u.Entries, e)
	u.bytes -= len(e.Key)
}

func sizeOf(entries []kv.Entry) (bytes int) {
	for _, e := range entries {
		bytes += len(e.Key)
	}
	return bytes
}

// Add begins a watch of a key.
func (w *Watches) Add(key string) *Watch {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	watch := &Watch{in: w}
	w.ByKey[key] = append(w.ByKey[key], watch)
	w.keys++
	return watch
}

// Count returns how many watches are open; w may be nil.
func (w *Watches) Count() (n kv.Watches) {
	if w == nil {
		return n
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	return kv.Watches{Keys: w.keys, Prefixes: len(w.Prefixes)}
}

func (w *Watches) Remove(key string, watch *Watch) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	w.keys--
	rest := slices.DeleteFunc(w.ByKey[key], func(other *Watch) bool { return other == watch })
	if len(rest) == 0 {
		delete(w.ByKey, key)
	} else {
		w.ByKey[key] = rest
	}
}

// AddPrefix begins a watch of a prefix, which may remember up to capacity changed keys, with up to bytes bytes
// together. It returns nil if there are MaxPrefixWatches already.
func (w *Watches) AddPrefix(prefix string, capacity, bytes int) *Watch {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	if len(w.Prefixes) == MaxPrefixWatches {
		return nil
	}
	watch := &Watch{in: w, Untold: prefixChanges{prefix: prefix, capacity: capacity, bytes: bytes, at: make(map[string]int), moved: true}}
	w.Prefixes = append(w.Prefixes, watch)
	return watch
}

func (w *Watches) RemovePrefix(watch *Watch) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	w.Prefixes = slices.DeleteFunc(w.Prefixes, func(other *Watch) bool { return other == watch })
}

// Sleep begins a wait, which a change ends by a call of wake. It reports false, and begins no wait, if there was a
// change since the last wait.
func (watch *Watch) Sleep(wake func()) bool {
	watch.in.Mu.Lock()
	defer watch.in.Mu.Unlock()
	if watch.pending {
		watch.pending = false
		return false
	}
	watch.wake = wake
	return true
}

// StopWaiting ends a wait that something else than wake may have ended. The next wait is told of any change from then
// on.
func (watch *Watch) StopWaiting() {
	watch.in.Mu.Lock()
	defer watch.in.Mu.Unlock()
	watch.wake = nil
}

// Take returns the changes that the client was not told yet, whether some were forgotten for lack of capacity, and
// whether the process may have got other neighbors. Without askLost, it keeps the answer about lost changes for a later
// call.
func (watch *Watch) Take(askLost bool) (entries []kv.Entry, lost, moved bool) {
	watch.in.Mu.Lock()
	defer watch.in.Mu.Unlock()
	u := &watch.Untold
	entries, u.Entries = u.Entries, nil
	u.bytes += sizeOf(entries)
	clear(u.at)
	moved, u.moved = u.moved, false
	if askLost {
		lost, u.lost = u.lost, false
	}
	return entries, lost, moved
}

// Stir marks all watches that n stored records concern, and returns the functions that wake those that wait. The caller
// calls them. stored returns record i.
func (w *Watches) Stir(n int, stored func(i int) kv.Entry) (wakes []func()) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for i := range n {
		e := stored(i)
		ofKey := w.ByKey[string(e.Key)]
		for j, watch := range ofKey {
			if wake := watch.changes.note(e.Version); wake {
				wakes = signal(ofKey[j:j+1], wakes)
			}
		}
		for j, watch := range w.Prefixes {
			if strings.HasPrefix(string(e.Key), watch.Untold.prefix) {
				watch.Untold.note(e)
				wakes = signal(w.Prefixes[j:j+1], wakes)
			}
		}
	}
	return wakes
}

// StirAll marks all watches, because the neighbors of the process, and so what it owns, have changed. It returns the
// same as Stir.
func (w *Watches) StirAll() (wakes []func()) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(w.ByKey)) {
		for _, watch := range w.ByKey[key] {
			watch.changes.unexplained = true
		}
		wakes = signal(w.ByKey[key], wakes)
	}
	for _, watch := range w.Prefixes {
		watch.Untold.moved = true
	}
	return signal(w.Prefixes, wakes)
}

// signal marks watches, and appends to wakes the functions that wake those that wait.
func signal(all []*Watch, wakes []func()) []func() {
	for _, watch := range all {
		if watch.wake == nil {
			watch.pending = true
			continue
		}
		wakes = append(wakes, watch.wake)
		watch.wake = nil
	}
	return wakes
}
