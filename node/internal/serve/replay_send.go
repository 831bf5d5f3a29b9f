package serve

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file is the returning peer's part of a replay; see replay.go. The steps travel as programs, which only servers
// may send, and which an owner of an earlier release rejects as malformed. A step and its reply consist of replayPrefix,
// one of the bytes below, and records in the encoding of a journal.

// replayPrefix begins no other program.
const replayPrefix = "\xff\xff\xff\xffreplay"

const (
	replayInspect     byte = iota + 1 // no record
	replayInspectBare                 // no record
	replayStore                       // an empty record with the expected version, and then the new record
	replayReply                       // the key's record
)

var _ forced.Ring = (*Server)(nil)

func isReplay(program []byte) bool { return bytes.HasPrefix(program, []byte(replayPrefix)) }

func encodeReplay(step byte, records ...kv.Record) []byte {
	return slices.Concat([]byte(replayPrefix), []byte{step}, encodeRecords(nil, records))
}

// splitReplay is the inverse of encodeReplay. The step is 0 if the bytes are malformed.
func splitReplay(b []byte) (step byte, records []kv.Record) {
	if !isReplay(b) || len(b) == len(replayPrefix) {
		return 0, nil
	}
	records, err := decodeRecords(b[len(replayPrefix)+1:])
	if err != nil {
		return 0, nil
	}
	return b[len(replayPrefix)], records
}

// decodeReplay decodes a request. Only replayStore has an offer.
func decodeReplay(op *kv.Op) (step byte, offer forced.Offer, err error) {
	switch step, r := splitReplay(op.Value); {
	case step == replayInspect, step == replayInspectBare:
		return step, offer, nil
	case step == replayStore && len(r) == 2 && bytes.Equal(r[1].Key, op.Key) && r[1].Version.Newer(r[0].Version):
		return step, forced.Offer{Record: r[1], Replaces: r[0].Version}, nil
	}
	return 0, offer, fmt.Errorf("%w: the replay is malformed", kv.ErrInvalid)
}

// Inspect implements forced.Ring.
func (s *Server) Inspect(ctx context.Context, keys [][]byte, bare bool) []forced.Inspected {
	step := encodeReplay(replayInspect)
	if bare {
		step = encodeReplay(replayInspectBare)
	}
	ops := make([]kv.Op, len(keys))
	for i, key := range keys {
		ops[i] = kv.Op{Kind: kv.OpProgram, Key: key, Value: step}
	}
	return s.sendReplay(ctx, ops)
}

// Replay implements forced.Ring.
func (s *Server) Replay(ctx context.Context, offers []forced.Offer) []error {
	ops, errs := make([]kv.Op, len(offers)), make([]error, len(offers))
	for i, o := range offers {
		o.Receipts = "" // their large replies are not replayed
		step := encodeReplay(replayStore, kv.Record{Key: o.Key, Version: o.Replaces}, o.Record)
		ops[i] = kv.Op{Kind: kv.OpProgram, Key: o.Key, Value: step}
	}
	for i, reply := range s.sendReplay(ctx, ops) {
		errs[i] = reply.Err
	}
	return errs
}

func (s *Server) sendReplay(ctx context.Context, ops []kv.Op) []forced.Inspected {
	if len(ops) == 0 {
		return nil
	}
	replies := make([]forced.Inspected, len(ops))
	for i, a := range s.DoBatch(ctx, ops) {
		switch step, records := splitReplay(a.Result.Value); {
		case a.Err != nil:
			replies[i].Err = a.Err
		case step != replayReply || len(records) != 1:
			replies[i].Err = fmt.Errorf("%w: the owner of %q runs a release that accepts no replay", kv.ErrInvalid, ops[i].Key)
		default:
			replies[i].Record = records[0]
			replies[i].Place, replies[i].Err = s.PlaceOf(ops[i].Key)
		}
	}
	return replies
}

// Disk implements forced.Ring.
func (s *Server) Disk() forced.Disk { return forced.DiskOf(s.replica.Self()) }

// Rejoined implements forced.Ring.
func (s *Server) Rejoined(ctx context.Context, loss *forced.Loss) bool {
	return s.owner.Rejoined(ctx, loss)
}

// Cached implements forced.Ring.
func (s *Server) Cached(r *kv.Record) bool {
	cache := s.Disposer()
	return cache != nil && cache.Caches(r.Key, r.Value)
}

// Expired implements forced.Ring.
func (s *Server) Expired(r *kv.Record) bool {
	if r.Expires == 0 {
		return false
	}
	cutoff, err := s.replica.Clock.SurelyExpired()
	return err == nil && r.Expires < cutoff
}

// Journaled implements forced.Ring. A journal in format 7 has no versions, and is left out. Its keys are written before
// it is acknowledged.
func (s *Server) Journaled(journal *kv.Record) ([]kv.Record, error) {
	isSegment := len(journal.Key) > len(keyspace.JournalPrefix)+len(keyspace.TagOfJournal(journal.Key))
	if !journal.Exists() || journal.Flags != redo.JournalFlags || isSegment {
		return nil, nil
	}
	kind, segments, err := decodeHeader(journal.Value)
	switch {
	case err != nil || kind == journalDiscarded:
		return nil, err
	case kind == journalInline:
		return decodeRecords(journal.Value)
	}
	// A replica that has missed writes may have the segments of several journals, so only the owner can trust them.
	if group := s.replica.Promises.At(journal.Place).Group; len(group) == 0 || !group[0].Is(s.replica.Self()) {
		return nil, nil
	}
	var encoded []byte
	for i := range segments {
		key := segmentKey(journal.Key, i)
		segment, _, err := s.replica.Store.GetAt(ring.BySlot.Of(key), key)
		if err != nil || !segment.Exists() {
			return nil, err
		}
		encoded = append(encoded, segment.Value...)
	}
	return decodeRecords(encoded)
}
