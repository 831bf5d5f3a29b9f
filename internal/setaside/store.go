package setaside

import (
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// batch bounds the records of one write or one response.
var batch = bulk.Limit{Records: 512, Bytes: 256 << 10}

// Medium is where one store of an Archive lives.
type Medium interface {
	Exists() bool
	// Open creates the store if it does not exist.
	Open() (node.Store, error)
	// Remove deletes the store, which is closed.
	Remove() error
	// Explain returns the error for an open store that has lost records. It wraps node.ErrCorrupt, and gives the location
	// of the corruption and a remedy.
	Explain(corrupt node.Store) error
}

// InMemory is a Medium that calls the function to create a store.
type InMemory func() node.Store

// Exists implements Medium.
func (InMemory) Exists() bool { return false }

// Open implements Medium.
func (create InMemory) Open() (node.Store, error) { return create(), nil }

// Remove implements Medium.
func (InMemory) Remove() error { return nil }

// Explain implements Medium.
func (InMemory) Explain(node.Store) error { return node.ErrCorrupt }

// lazyStore is a store that exists only while it has records.
type lazyStore struct {
	medium Medium
	// versioned is true if the store holds several records of a key. Their stored keys then end with a suffix.
	versioned bool
	count     atomic.Int64
	broken    atomic.Bool // the last attempt to open the store has failed

	mu      sync.RWMutex
	records node.Store // nil until it is needed
	closed  bool
}

// entry is a record that has been set aside.
type entry struct {
	node.Record
	copy uint32 // identifies the copy of a key range to which a pending record belongs
}

// suffixBytes is the length of the version and the copy at the end of a stored key. The records of a key have one ring
// position, so they are adjacent, and ordered from old to new.
const suffixBytes = 8 + 8 + 4

func (s *lazyStore) keyOf(e *entry) []byte {
	if !s.versioned || e.Key == nil {
		return e.Key
	}
	key := append(make([]byte, 0, len(e.Key)+suffixBytes), e.Key...)
	key = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(key, e.Version.Time), e.Version.Origin)
	return binary.BigEndian.AppendUint32(key, e.copy)
}

// use calls f with the store. If there is none, it either creates one or does nothing.
func (s *lazyStore) use(create bool, f func(node.Store) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return node.ErrNotReady
	}
	if s.records == nil {
		existed := s.medium.Exists()
		if !create && !existed {
			return nil
		}
		records, err := s.medium.Open()
		if err != nil && !existed { // Half a store has no records, but would fail all reads while the disk is full.
			err = errors.Join(err, s.medium.Remove())
		}
		s.broken.Store(err != nil && s.medium.Exists())
		if err != nil {
			return err
		}
		s.records = records
	}
	err := f(s.records)
	// A store that has lost all its records to corruption must not look empty.
	s.count.Store(max(s.records.Stats().Records, int64(min(len(s.records.Lost()), 1))))
	return err
}

// share is like use, but lets calls overlap, so that concurrent writes share a sync. It does not update the count.
func (s *lazyStore) share(create bool, f func(node.Store) error) error {
	s.mu.RLock()
	if s.records == nil {
		s.mu.RUnlock()
		return s.use(create, f)
	}
	defer s.mu.RUnlock()
	return f(s.records)
}

// size returns the number of records without blocking. A store that cannot be opened counts as one, so that it is
// reported and tried again.
func (s *lazyStore) size() int64 {
	if s.broken.Load() {
		return 1
	}
	return s.count.Load()
}

// put stores entries durably.
func (s *lazyStore) put(entries ...entry) error {
	if len(entries) == 0 {
		return nil
	}
	records := make([]node.Record, len(entries))
	for i := range entries {
		records[i] = entries[i].Record
		records[i].Key = s.keyOf(&entries[i])
	}
	return s.use(true, func(store node.Store) error {
		_, err := store.Apply(records)
		return err
	})
}

func (s *lazyStore) drop(entries ...entry) error {
	if len(entries) == 0 {
		return nil
	}
	stored := make([]node.Entry, len(entries))
	for i, e := range entries {
		stored[i] = node.Entry{Place: e.Place, Key: s.keyOf(&e), Version: e.Version}
	}
	return s.use(false, func(store node.Store) error {
		_, err := store.Drop(stored)
		return err
	})
}

// page returns the next entries of a key range. The zero entry precedes the first page. If the range has lost
// records, page returns the readable entries together with an error that wraps node.ErrCorrupt.
func (s *lazyStore) page(arc ring.Arc, after *entry) (entries []entry, err error) {
	err = s.use(false, func(store node.Store) error {
		records, err := contract.StoreOf(store).ReadBatch(arc, node.Cursor{Place: after.Place, Key: s.keyOf(after)}, batch)
		if arcset.Overlaps(store.Lost(), arc) { // the store omits corrupt records, and no replica restores these
			err = s.medium.Explain(store)
		}
		for _, r := range records {
			e := entry{Record: r}
			if n := len(r.Key); s.versioned {
				e.Key, e.copy = r.Key[:n-suffixBytes:n-suffixBytes], binary.BigEndian.Uint32(r.Key[n-4:])
			}
			entries = append(entries, e)
		}
		return err
	})
	return entries, err
}

// scan passes all pages of a key range to visit, which may change the store. It reports lost records only at the end,
// so that one corrupt block does not keep an unattended peer from replaying all its other records.
func (s *lazyStore) scan(arc ring.Arc, visit func([]entry) error) error {
	// Bound: each page advances the cursor.
	for after := (entry{}); ; {
		entries, err := s.page(arc, &after)
		if len(entries) == 0 || err != nil && !errors.Is(err, node.ErrCorrupt) {
			return err
		}
		after = entries[len(entries)-1]
		if err := visit(entries); err != nil {
			return err
		}
	}
}

// newest returns the newest entry at a ring position that matches, or the zero entry.
func (s *lazyStore) newest(at ring.ID, matches func(*entry) bool) (found entry, err error) {
	err = s.scan(ring.Arc{After: at.Prev(), Through: at}, func(entries []entry) error {
		for i := range entries {
			if matches(&entries[i]) {
				found = entries[i]
			}
		}
		return nil
	})
	return found, err
}

// removeIf deletes the store if allowed accepts the number of its records, and then returns that number.
func (s *lazyStore) removeIf(allowed func(records int64) bool) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0, node.ErrNotReady
	}
	if !allowed(s.count.Load()) {
		return 0, nil
	}
	if s.records != nil {
		_ = s.records.Close() // Whatever it could not write is about to be deleted.
		s.records = nil
	}
	if err := s.medium.Remove(); err != nil {
		return 0, err
	}
	s.broken.Store(false)
	return s.count.Swap(0), nil
}

func (s *lazyStore) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	records := s.records
	s.records, s.closed = nil, true
	if records == nil {
		return nil
	}
	return records.Close()
}
