package bulkload

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/snapshot"
	"github.com/chordkv/chord/internal/snapshot/codec"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// batchBytes is about how many bytes of records are compressed together.
const batchBytes = 1 << 20

// TimeOf returns the time of the stage from which a snapshot with the given ID was written.
func TimeOf(id uint64) time.Time { return time.Unix(int64(id>>32), 0) }

// ConflictError means that a write with the condition node.IfAbsent would replace a readable value.
type ConflictError struct{ Key []byte }

func (e *ConflictError) Error() string { return fmt.Sprintf("the key %.100q already exists", e.Key) }

// WriteSnapshot writes the last version of each key. It calls progress for each of the stage's Records. The result is
// the ID under which the snapshot must be restored, which is not known yet when the header is written.
func (s *Stage) WriteSnapshot(ctx context.Context, out io.Writer, progress func()) (id uint64, _ snapshot.Totals, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	file, err := snapshot.NewWriter(out, snapshot.Header{
		Time: s.clock.now.UTC(), Cluster: s.hello.Cluster.String(), Placement: s.hello.Placement, Clock: s.version().Time,
	})
	if err != nil {
		return 0, snapshot.Totals{}, err
	}
	m := &merger{file: file, sum: xxhash.New()}
	err = s.writes.Each(order, func(element [][]byte) error {
		progress()
		w := decode(element)
		if id, page := collection.OfPage(w.Key); page && s.replaced[id] {
			return nil
		}
		w.Version = s.version()
		if err := m.add(w); err != nil {
			return err
		}
		return context.Cause(ctx)
	})
	if err == nil {
		err = m.flush()
	}
	if err == nil {
		err = file.Close()
	}
	return uint64(s.clock.now.Unix())<<32 | m.sum.Sum64()>>32, file.Totals(), err
}

// merger keeps the last of each key's writes.
type merger struct {
	file    *snapshot.Writer
	sum     *xxhash.Digest
	batch   []node.Record
	bytes   int
	encoded []byte
}

func (m *merger) add(w write) error {
	if n := len(m.batch); n > 0 && bytes.Equal(m.batch[n-1].Key, w.Key) {
		if w.ifAbsent && !harmless(&m.batch[n-1], &w.Record) {
			return &ConflictError{w.Key}
		}
		m.bytes += w.Size() - m.batch[n-1].Size()
		m.batch[n-1] = w.Record
		return nil
	}
	if m.bytes >= batchBytes || len(m.batch) == codec.MaxRecords {
		if err := m.flush(); err != nil {
			return err
		}
	}
	m.batch, m.bytes = append(m.batch, w.Record), m.bytes+w.Size()
	return nil
}

// harmless reports whether an unreadable value may replace an earlier one, by the rule of an ordinary import: both are
// the same, or neither is the collection that its form claims.
func harmless(earlier, later *node.Record) bool {
	if earlier.Manifest == later.Manifest && bytes.Equal(earlier.Value, later.Value) {
		return true
	}
	_, readable := collection.Parse(earlier.Value)
	return !later.Manifest && earlier.Form != node.Plain && !readable && !collection.Large(earlier.Value) && !collection.Large(later.Value)
}

func (m *merger) flush() error {
	m.encoded = codec.Append(m.encoded[:0], m.batch)
	_, _ = m.sum.Write(m.encoded) // it never fails
	err := m.file.Write(m.batch)
	m.batch, m.bytes = m.batch[:0], 0
	return err
}

// write is a put in a stage's file.
type write struct {
	node.Record
	ifAbsent bool
}

// The items of an encoded write.
const (
	placeItem = iota
	keyItem
	numberItem
	valueItem
	metadataItem
)

func (w *write) encode(number int64) [][]byte {
	metadata := binary.BigEndian.AppendUint64(make([]byte, 0, 19), uint64(w.Expires))
	metadata = append(binary.BigEndian.AppendUint64(metadata, w.Flags), byte(w.Form), byteOf(w.Manifest), byteOf(w.ifAbsent))
	return [][]byte{
		placeItem: w.Place[:], keyItem: w.Key, numberItem: binary.BigEndian.AppendUint64(nil, uint64(number)),
		valueItem: w.Value, metadataItem: metadata,
	}
}

func byteOf(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func decode(element [][]byte) write {
	metadata := element[metadataItem]
	return write{ifAbsent: metadata[18] != 0, Record: node.Record{
		Place: ring.ID(element[placeItem]), Key: element[keyItem], Value: element[valueItem],
		Expires: int64(binary.BigEndian.Uint64(metadata)), Flags: binary.BigEndian.Uint64(metadata[8:]),
		Form: node.Form(metadata[16]), Manifest: metadata[17] != 0,
	}}
}

// order sorts writes by position, key and number. Keys with the same hash tag have the same position. The key is
// escaped and terminated, so that the number does not affect the order of a key and a longer one.
func order(element [][]byte) []byte {
	key := element[keyItem]
	if bytes.IndexByte(key, 0) >= 0 {
		key = bytes.ReplaceAll(key, []byte{0}, []byte{0, 1})
	}
	return slices.Concat(element[placeItem], key, []byte{0, 0}, element[numberItem])
}
