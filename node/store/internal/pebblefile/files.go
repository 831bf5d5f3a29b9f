package pebblefile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store/internal/codec"
	"github.com/chordkv/chord/ring"
)

// fileKind is the pattern of the names of one kind of Pebble's files.
type fileKind struct{ prefix, suffix string }

// The kinds of numbered files.
var (
	LogFiles      = fileKind{suffix: ".log"}
	TableFiles    = fileKind{suffix: ".sst"}
	ManifestFiles = fileKind{prefix: "MANIFEST-"}
	OptionsFiles  = fileKind{prefix: "OPTIONS-"}
)

// Name returns the name of the file with a number.
func (k fileKind) Name(number uint64) string {
	return fmt.Sprintf("%s%06d%s", k.prefix, number, k.suffix)
}

// Number returns the number in a file's name, or 0 if the file is of another kind.
func (k fileKind) Number(name string) uint64 {
	n, err := strconv.ParseUint(strings.TrimSuffix(strings.TrimPrefix(name, k.prefix), k.suffix), 10, 64)
	if err != nil || k.Name(n) != name {
		return 0
	}
	return n
}

// Numbers returns the sorted numbers of the files of this kind.
func (k fileKind) Numbers(names []string) (numbers []uint64) {
	for _, name := range names {
		if n := k.Number(name); n != 0 {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers
}

func readFile(disk vfs.FS, path string) ([]byte, error) {
	file, err := disk.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(file)
}

// IsCorrupt reports whether err means that a record or a table block is corrupt.
func IsCorrupt(err error) bool {
	return err != nil && (errors.Is(err, kv.ErrCorrupt) || pebble.IsCorruptionError(err))
}

// ValidBlock reports whether a table block matches the checksum at its end, which is the masked CRC-32C of LevelDB's
// format.
func ValidBlock(b []byte) bool {
	end := len(b) - 4
	return maskedChecksum(b[:end]) == binary.LittleEndian.Uint32(b[end:])
}

// ReadFS is the file system for a read-only store. It skips Pebble's lock, because Pebble would rewrite its lock file
// even in read-only mode. The data directory's lock already protects the store.
type ReadFS struct{ vfs.FS }

// Lock implements vfs.FS.
func (ReadFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// KeySpan is a range of disk keys. It includes Start and excludes End.
type KeySpan struct{ Start, End []byte }

func less(a, b []byte) bool { return bytes.Compare(a, b) < 0 }

// KeyAfter returns the next possible key.
func KeyAfter(key []byte) []byte { return append(slices.Clip(key), 0) }

// Holds reports whether a key is in the span.
func (s KeySpan) Holds(key []byte) bool { return !less(key, s.Start) && less(key, s.End) }

// Intersect returns the keys that are in both spans, and reports whether there are any.
func (s KeySpan) Intersect(other KeySpan) (KeySpan, bool) {
	if less(s.Start, other.Start) {
		s.Start = other.Start
	}
	if less(other.End, s.End) {
		s.End = other.End
	}
	return s, less(s.Start, s.End)
}

// Positions returns the ring positions of the records that s can contain. It reports false if s contains only metadata.
func (s KeySpan) Positions() (ids codec.Span, ok bool) {
	return codec.Span{First: idOf(s.Start), Last: idOf(s.End)}, s.End[0] > codec.MetaSpace && !bytes.Equal(s.End, []byte{codec.RecordSpace})
}

// idOf returns the ring position in a disk key. For a key that sorts before or after all records, it returns the lowest
// or highest position.
func idOf(diskKey []byte) (id ring.ID) {
	switch {
	case diskKey[0] > codec.RecordSpace:
		return id.Prev()
	case diskKey[0] == codec.RecordSpace:
		copy(id[:], diskKey[1:])
	}
	return id
}

// MergeSpans joins the spans that overlap or touch. Pebble cuts all tables at both ends of a range, so neither end may
// be in a gap of another table.
func MergeSpans(spans []KeySpan) (merged []KeySpan) {
	slices.SortFunc(spans, func(a, b KeySpan) int { return bytes.Compare(a.Start, b.Start) })
	for _, s := range spans {
		switch last := len(merged) - 1; {
		case last < 0 || less(merged[last].End, s.Start):
			merged = append(merged, s)
		case less(merged[last].End, s.End):
			merged[last].End = s.End
		}
	}
	return merged
}

// EachKey visits the keys of a database from lower up to, but excluding, upper.
func EachKey(db *pebble.DB, lower, upper []byte, visit func(key, value []byte) error) error {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var value []byte
		if value, err = it.ValueAndErr(); err == nil {
			err = visit(it.Key(), value)
		}
	}
	return errors.Join(err, it.Error(), it.Close())
}
