package setaside

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// A peer that has just returned has a stale copy, and a key can alternate between the ring and the peer, for example when
// a probe is late. The peer therefore remembers the ring's answers that are ahead of its copy (mutant answerForgotten).
// Otherwise a client would miss what it has just read or written, and its next write would make that value a conflict.

const (
	// answerBytes limits each of the two generations of answers.
	answerBytes = 8 << 20
	// answerOverhead is the approximate memory of an answer, apart from its key and value.
	answerOverhead = 256
	// answersStay is how long a peer with a quorum keeps the answers, while its copy catches up. They must go eventually,
	// because they would bring a key back once the copy has purged its tombstone.
	answersStay = 10 * time.Minute
)

// answer is a record that the ring has shown to a client, without its History.
type answer struct {
	node.Record
	// replayed is the key's offline write that the ring had dealt with by then, if the peer still had one.
	replayed node.Version
}

// answers holds the latest answers in memory. The zero value is ready for concurrent use.
type answers struct {
	mu            sync.Mutex
	recent, older map[string]answer
	recentBytes   int
}

func (s *answers) get(key []byte) answer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.getLocked(key)
}

func (s *answers) getLocked(key []byte) answer {
	if a, found := s.recent[string(key)]; found {
		return a
	}
	return s.older[string(key)]
}

// put stores a copy of an answer, unless the key has a newer one or the answer is too large.
func (s *answers) put(a answer) {
	size := 2*len(a.Key) + len(a.Value) + answerOverhead
	s.mu.Lock()
	defer s.mu.Unlock()
	if size > answerBytes || !a.Version.Newer(s.getLocked(a.Key).Version) {
		return
	}
	if s.recent == nil || s.recentBytes+size > answerBytes {
		s.recent, s.older, s.recentBytes = make(map[string]answer), s.recent, 0
	}
	a.Key, a.Value = bytes.Clone(a.Key), bytes.Clone(a.Value)
	s.recent[string(a.Key)] = a
	s.recentBytes += size
}

func (s *answers) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recent, s.older = nil, nil
}

// doInRing passes an operation to the ring, which has dealt with the key's offline write of version replayed.
func (o *Offline) doInRing(ctx context.Context, at ring.ID, op *node.Op, replayed node.Version) (node.Result, error) {
	r, err := o.Peer.Do(ctx, *op)
	if err != nil {
		return r, err
	}
	record, whole := recordAfter(at, op, &r)
	// A cache forgets its deletes early, so the copy could not show that an answer is outdated.
	if !whole || o.replayer.server.Ring.Cached(&record) || answerForgotten.on() {
		return r, nil
	}
	if copied, err := o.copied(at, op.Key); err == nil && record.Version.Newer(copied.Version) {
		o.answers.put(answer{record, replayed})
	}
	return r, nil
}

// recordAfter returns the record that a key had after a successful operation. If whole is false, the operation has not
// revealed all of it, or it is not a user's plain or chunked value.
func recordAfter(at ring.ID, op *node.Op, r *node.Result) (record node.Record, whole bool) {
	record = node.Record{Place: at, Key: op.Key, Version: r.Version}
	switch op.Kind {
	case node.OpGet:
		record.Tombstone, record.Value, record.Manifest = !r.Found, r.Value, r.Manifest
		record.Flags, record.Form, record.Expires = r.Flags, r.Form, r.Expires
		whole = !op.Bare || !r.Found
	case node.OpDelete:
		record.Tombstone, whole = true, true
	case node.OpPut, node.OpManifest:
		record.Value, record.Manifest = op.Value, op.Kind == node.OpManifest
		record.Flags, record.Form, record.Expires = op.Flags, op.Form, r.Expires
		whole = !op.KeepsExpiry()
	}
	return record, whole && record.Form == node.Plain && keyspace.KindOf(op.Key) == keyspace.User
}
