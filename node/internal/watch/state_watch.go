package watch

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/chordkv/chord/node/kv"
)

// MaxPrefixWatches limits the number of prefix watches on a server. Each of them may buffer a batch of keys, and every
// write is compared with all their prefixes.
const MaxPrefixWatches = 256

// Watches is the registry of a server's open watches. Mu also protects the fields of each Watch.
type Watches struct {
	Mu       sync.Mutex
	ByKey    map[string][]*Watch
	keys     int // number of watches in ByKey
	Prefixes []*Watch
}

// Watch is the state of one call of Process.Watch or Process.WatchPrefix.
type Watch struct {
	in      *Watches
	pending bool          // a change has occurred while the watch was not sleeping
	wake    func()        // ends the sleep; nil if the watch is not sleeping
	changes changes       // used only by key watches
	Untold  prefixChanges // used only by prefix watches
}

// prefixChanges is a bounded buffer of the changes that a prefix watch has not reported to its client yet.
type prefixChanges struct {
	prefix   string
	capacity int // maximum length of Entries
	bytes    int // remaining capacity for keys, in bytes

	Entries []kv.Entry
	at      map[string]int // the index of each key in Entries
	lost    bool           // the buffer has overflowed, so the watch must list all keys again
	moved   bool           // the server's neighbors have changed, or the watch is new
}

// note buffers a stored record. If the buffer is full, note first discards its contents and sets lost. It copies the
// key, so that the buffer does not keep a large message in memory.
func (u *prefixChanges) note(e kv.Entry) {
	if i, ok := u.at[string(e.Key)]; ok {
		if e.Version.Newer(u.Entries[i].Version) {
			u.Entries[i].Version = e.Version
		}
		return
	}
	if len(u.Entries) == u.capacity || len(e.Key) > u.bytes {
		u.bytes += sizeOf(u.Entries)
		u.Entries = nil
		u.lost = true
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

// Add registers a watch of a key.
func (w *Watches) Add(key string) *Watch {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	watch := &Watch{in: w}
	w.ByKey[key] = append(w.ByKey[key], watch)
	w.keys++
	return watch
}

// Count returns the numbers of open watches. The receiver may be nil.
func (w *Watches) Count() (n kv.Watches) {
	if w == nil {
		return n
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	return kv.Watches{Keys: w.keys, Prefixes: len(w.Prefixes)}
}

// Remove unregisters a watch that Add has returned.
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

// AddPrefix registers a watch of a prefix. The watch buffers at most capacity changed keys, whose total size is at most
// bytes. AddPrefix returns nil if MaxPrefixWatches are already open.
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

// RemovePrefix unregisters a watch that AddPrefix has returned.
func (w *Watches) RemovePrefix(watch *Watch) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	w.Prefixes = slices.DeleteFunc(w.Prefixes, func(other *Watch) bool { return other == watch })
}

// Sleep registers wake to be called at the next change. If a change has occurred since the previous sleep, Sleep
// reports false instead, and the caller must not wait.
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

// StopWaiting cancels a sleep that may have ended for another reason, such as a timeout. A change after this call makes
// the next Sleep report false.
func (watch *Watch) StopWaiting() {
	watch.in.Mu.Lock()
	defer watch.in.Mu.Unlock()
	watch.wake = nil
}

// Take empties the buffer of a prefix watch, and returns the changes in it. It also reports whether the buffer has
// overflowed (lost), and whether the server's neighbors may have changed (moved). If askLost is false, Take leaves the
// overflow to be reported by a later call.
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

// Stir notifies the watches that match any of n stored records. The function stored returns record i. Stir returns the
// wake functions of the sleeping watches, which the caller must call.
func (w *Watches) Stir(n int, stored func(i int) kv.Entry) (wakes []func()) {
	w.Mu.Lock()
	defer w.Mu.Unlock()
	for i := range n {
		e := stored(i)
		ofKey := w.ByKey[string(e.Key)]
		for j, watch := range ofKey {
			wakeNow := watch.changes.note(e.Version)
			if wakeNow {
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

// StirAll notifies all watches that the server's neighbors have changed, so it may own different keys. Like Stir, it
// returns wake functions.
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

// signal notifies the given watches. It appends the wake function of each sleeping watch to wakes, and marks each other
// watch as pending.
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
