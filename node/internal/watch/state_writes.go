package watch

import "github.com/chordkv/chord/node/kv"

// A watch normally learns of a change when the local store writes a record. The watch then needs a quorum read, because
// the record may never reach a quorum. But if this server itself coordinates the write, the write's acknowledgments
// prove that a quorum has the record. The watch therefore sleeps until that write ends, and then reports the record
// without sending any message.

// changes records what has happened to a watched key since the watch last called Acknowledged.
type changes struct {
	writes       int        // writes in flight that this server coordinates
	deferred     bool       // a record was stored during those writes, and the watch has not been woken yet
	stored       kv.Version // the newest version that the local store has written
	unexplained  bool       // the value has expired, or the key may have another owner
	acknowledged kv.Record  // the newest record that a quorum has acknowledged
}

// maxKeptValue is the largest value that is kept for a watch that is not sleeping. Such a watch may be blocked by its
// client for any length of time. It reads a larger value when it is ready for it.
const maxKeptValue = 32 << 10

// Writes holds the watches that wait for the end of a batch of writes.
type Writes struct {
	in      *Watches
	watches []*Watch
}

// BeginWrites defers the wake-ups of the watches of n keys until the caller calls End. The function key returns key i.
// The receiver may be nil.
func (w *Watches) BeginWrites(n int, key func(i int) []byte) Writes {
	if w == nil {
		return Writes{}
	}
	w.Mu.Lock()
	defer w.Mu.Unlock()
	writes := Writes{in: w}
	for i := range n {
		writes.watches = append(writes.watches, w.ByKey[string(key(i))]...)
	}
	for _, watch := range writes.watches {
		watch.changes.writes++
	}
	return writes
}

// Acknowledge passes a record that a quorum has stored to the watches of its key.
func (w Writes) Acknowledge(r *kv.Record) {
	if len(w.watches) == 0 {
		return
	}
	w.in.Mu.Lock()
	defer w.in.Mu.Unlock()
	for _, watch := range w.in.ByKey[string(r.Key)] {
		mayKeep := watch.wake != nil || len(r.Value) <= maxKeptValue
		if c := &watch.changes; mayKeep && c.deferred && r.Version.Newer(c.acknowledged.Version) {
			c.acknowledged = *r
		}
	}
}

// End ends the writes, whatever their outcome. Like Stir, it returns wake functions.
func (w Writes) End() (wakes []func()) {
	if len(w.watches) == 0 {
		return nil
	}
	w.in.Mu.Lock()
	defer w.in.Mu.Unlock()
	for i, watch := range w.watches {
		watch.changes.writes--
		if watch.changes.deferred {
			watch.changes.deferred = false
			wakes = signal(w.watches[i:i+1], wakes)
		}
	}
	return wakes
}

// Acknowledged returns the record that a quorum has acknowledged since the previous call. It reports false if there is
// none, or if anything else may have changed. The watch must then read the key.
func (watch *Watch) Acknowledged() (kv.Record, bool) {
	watch.in.Mu.Lock()
	defer watch.in.Mu.Unlock()
	c := watch.changes
	watch.changes = changes{writes: c.writes}
	newestIsAcknowledged := !c.stored.IsZero() && c.stored == c.acknowledged.Version
	return c.acknowledged, newestIsAcknowledged && !c.unexplained
}

// note records that the local store has written a version. A zero version stands for an expiry. The result reports
// whether the watch must wake now.
func (c *changes) note(stored kv.Version) (wake bool) {
	if stored.Newer(c.stored) {
		c.stored = stored
	}
	c.unexplained = c.unexplained || stored.IsZero()
	c.deferred = c.deferred || c.writes > 0
	return c.writes == 0
}
