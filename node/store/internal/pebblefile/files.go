package pebblefile

import (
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
