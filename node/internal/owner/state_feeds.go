package owner

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// feeds is the set of a server's open feeds. Every commit reads it, so readers take no lock.
type feeds struct {
	list atomic.Pointer[[]*feed]
	mu   sync.Mutex
}

// all returns the open feeds. The caller must not modify the slice.
func (s *feeds) all() []*feed {
	if list := s.list.Load(); list != nil {
		return *list
	}
	return nil
}

// open starts to forward the writes of a range to server m, which must have promised the range's ballot.
func (s *feeds) open(rng *Range, m kv.Member) *feed {
	f := &feed{to: m, by: rng.Ballot, arc: rng.Arc}
	s.mu.Lock()
	defer s.mu.Unlock()
	list := append(slices.Clone(s.all()), f)
	s.list.Store(&list)
	return f
}

// close ends a feed, which may be nil. Its backlog is still sent.
func (s *feeds) close(f *feed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := slices.DeleteFunc(slices.Clone(s.all()), func(other *feed) bool { return other == f })
	s.list.Store(&list)
}

// feed carries the committed writes of a key range to one learner; see feed.go.
type feed struct {
	to   kv.Member
	by   kv.Ballot
	arc  ring.Arc
	lost atomic.Int64 // records that the learner has not stored, since the start of the last comparison

	mu      sync.Mutex
	backlog []kv.Record
	bytes   int // of the backlog
	senders int
	held    bool // see Owner.holdFeed
}

// push adds records to the backlog, or drops them if it is full. It reports whether the caller must start a sender.
func (f *feed) push(records []kv.Record, cfg *kv.Config) (needsSender bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bytes >= feedBatches*cfg.BatchBytes {
		f.lost.Add(int64(len(records)))
		return false
	}
	f.backlog = append(f.backlog, records...)
	for i := range records {
		f.bytes += records[i].Size()
	}
	if f.held && f.senders == 0 && f.bytes < heldBatches*cfg.BatchBytes {
		return false
	}
	fullBatch := len(f.backlog) >= cfg.BatchRecords || f.bytes >= cfg.BatchBytes
	needsSender = f.senders == 0 || (fullBatch && f.senders < feedSenders)
	if needsSender {
		f.senders++
	}
	return needsSender
}

// pop removes as many records from the backlog as fit into one message. If it returns none, the sender must end.
func (f *feed) pop(fit func([]kv.Record) int) []kv.Record {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := fit(f.backlog)
	// During a hold, a burst ends before its last message. Steady writes would otherwise keep it running.
	if n == 0 || (f.held && n == len(f.backlog)) {
		f.backlog = append([]kv.Record(nil), f.backlog...) // releases the records that were sent
		f.senders--
		return nil
	}
	batch := f.backlog[:n:n]
	f.backlog = f.backlog[n:]
	for i := range batch {
		f.bytes -= batch[i].Size()
	}
	return batch
}

func (f *feed) hold() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.held = true
}

// release ends a hold. It removes the backlog, which the caller must send.
func (f *feed) release() (backlog []kv.Record) {
	f.mu.Lock()
	defer f.mu.Unlock()
	backlog, f.backlog, f.bytes, f.held = f.backlog, nil, 0, false
	return backlog
}
