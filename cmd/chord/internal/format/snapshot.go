package format

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/chordkv/chord/internal/redis/rdb"
)

// This file imports an RDB snapshot, and the commands that follow it in an append-only file. Only the keys that those
// commands mention are held in memory and replayed. All other keys are emitted as they are read.

// Labels for the data of a snapshot that a ring cannot store.
const (
	leftOutFunctions = "redis function library"
	leftOutFieldTTLs = "time at which fields of a redis hash expire"
	leftOutProducers = "idempotent producers of a redis stream"
	leftOutExpired   = "pair that has expired"
	leftOutEmptyKey  = "redis key with an empty name"
	leftOutFarExpiry = "expiry after the year 9999, lowered to the end of that year"
	leftOutTail      = "incomplete command or transaction at the end of the file"
	leftOutTrailer   = "data after the end of the snapshot"
	// LeftOutOversized labels a key whose name, value or element exceeds the ring's size limits.
	LeftOutOversized = "oversized key or value"
)

var errNotSurveyed = errors.New(`a snapshot can be read only by "chord import"`)

// readSnapshot reads an input that [Reader.Survey] has verified.
func readSnapshot(in *bufio.Reader, o readOptions, emit func(Entry) error) error {
	if o.survey == nil {
		return errNotSurveyed
	}
	r, err := rdb.NewReader(in, o.pairBytes)
	if err != nil {
		return err
	}
	o.completeLog, o.appendOnly = true, true
	s := snapshot{r: r, redisCommands: redisCommands{log: true, redisKeys: newRedisKeys(o, func(e Entry) error {
		switch {
		case e.Skip:
		case errors.Is(e.Err, errTooLong):
			e.Err, e.Skip, e.LeftOut = nil, true, []string{LeftOutOversized}
		case e.Err == nil && len(e.Key) == 0:
			e.Skip, e.LeftOut = true, []string{leftOutEmptyKey}
		}
		return emit(e)
	})}}
	for {
		key, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err == nil {
			err = s.add(key)
		}
		if err != nil {
			return err
		}
	}
	unknown, err := skipTrailer(in, o)
	if err != nil {
		return err
	}
	if unknown {
		return s.emitSkipped(leftOutTrailer)
	}
	return s.replay(in)
}

// transferMark ends a diskless transfer. "redis-cli --rdb" removes it from a file, but cannot remove it from a pipe.
var transferMark = regexp.MustCompile(`^[0-9a-f]{40}$`)

// skipTrailer consumes what follows a snapshot, unless it consists of commands. It reports whether it has skipped data
// of unknown meaning, which Redis also ignores in a dump.rdb.
func skipTrailer(in *bufio.Reader, o readOptions) (unknown bool, err error) {
	head, err := in.Peek(64)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return false, err
	case len(head) == 0 || head[0] == '*' || head[0] == '#':
		return false, nil
	case rdb.Detect(head) || len(head) > 40 && transferMark.Match(head[:40]) && rdb.Detect(head[40:]):
		return false, errors.New("another snapshot follows the first; import them one at a time")
	}
	if unknown = !transferMark.Match(head); unknown && !o.snapshotOnly {
		return false, nil
	}
	_, err = in.WriteTo(io.Discard) // a compressed input has its checksum at the end
	return unknown, err
}

// snapshot is the state of readSnapshot.
type snapshot struct {
	redisCommands
	r *rdb.Reader
}

// add emits a key of the snapshot, or keeps it for the commands that follow.
func (s *snapshot) add(key rdb.Key) error {
	if key.Type == rdb.Function {
		return s.emitSkipped(leftOutFunctions)
	}
	if key.Name == nil {
		return s.emitSkipped(LeftOutOversized)
	}
	db, survives := s.o.survey.finalDatabase(key.Database)
	v := snapshotValue{o: &s.o, replayed: s.o.survey.mentions(key.Name)}
	switch {
	case v.replayed:
	case !survives:
		return nil
	case key.Expires != 0 && key.Expires <= s.o.now.UnixMilli():
		return s.emitSkipped(leftOutExpired)
	}
	defer v.close()
	k, err := v.read(s.r, key)
	switch {
	case err != nil:
		return err
	case v.replayed && v.empty():
		return nil
	case v.replayed:
		s.put(key.Database, k)
		return s.evict()
	case v.empty():
		return s.emitSkipped(leftOutExpired)
	}
	k.database = s.database(db)
	return s.emitKey(&k)
}

// corruptValue is the error for a value that decodes, but that no server can have saved.
func corruptValue(key []byte, why error) error {
	return fmt.Errorf("%w: key %s: %w", rdb.ErrCorrupt, QuoteKey(key), why)
}
