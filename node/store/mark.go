package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Pebble takes an invalid record in its manifest, and in much of its newest log, for a write that a crash has
// interrupted. It drops the rest of the file, and it does not miss a log at all. The store therefore keeps a sync mark,
// which says how much of those files was synced. See docs/decisions/0065-the-sync-mark.md.
//
// The mark is only a lower bound. It may be missing, torn or outdated, and a release that does not know it may use the
// store in between. Synced bytes never change and file numbers never repeat, so an old mark stays true for every file
// that the database still needs.
//
//	manifest (16) | logs (16 each) | zeros | number of the options file (8) | CRC-32C (4)
//
// Each entry of 16 bytes is a file number and a length. All integers are big endian.
const (
	markName = "synced"
	// markBytes is the size of a sector, which most disks write atomically.
	markBytes   = 512
	extentBytes = 16
	optionsAt   = markBytes - checksumBytes - 8
	// maxMarkedLogs is far more than the logs that can await their flush before Pebble stalls writes.
	maxMarkedLogs = optionsAt/extentBytes - 1
)

// extent is the beginning of a numbered file.
type extent struct {
	number uint64
	bytes  int64
}

// syncMark is the content of the file markName. The zero mark requires nothing.
type syncMark struct {
	manifest extent
	logs     []extent // oldest first; those that have been flushed mean nothing
	options  uint64   // identifies the run that wrote the mark, because Pebble creates an options file at each start
}

// noteLog records the synced part of the newest log. It omits a log without records, on which nothing depends.
func (m *syncMark) noteLog(log extent) {
	switch n := len(m.logs); {
	case log.bytes <= trailerBytes:
	case n > 0 && m.logs[n-1].number == log.number:
		m.logs[n-1] = log
	case n == maxMarkedLogs:
		m.logs = append(slices.Delete(m.logs, 0, 1), log)
	default:
		m.logs = append(m.logs, log)
	}
}

// logBytes returns the synced length of a log, or 0 if it is unknown.
func (m *syncMark) logBytes(number uint64) int64 {
	if i := slices.IndexFunc(m.logs, func(e extent) bool { return e.number == number }); i >= 0 {
		return m.logs[i].bytes
	}
	return 0
}

func (e extent) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, e.number), uint64(e.bytes))
}

func decodeExtent(raw []byte) extent {
	return extent{binary.BigEndian.Uint64(raw), int64(binary.BigEndian.Uint64(raw[8:]))}
}

// encode returns the content of the file, in the memory of buffer.
func (m *syncMark) encode(buffer *[markBytes]byte) []byte {
	clear(buffer[:])
	raw := m.manifest.append(buffer[:0])
	for _, log := range m.logs {
		raw = log.append(raw)
	}
	raw = binary.BigEndian.AppendUint64(raw[:optionsAt], m.options)
	return binary.BigEndian.AppendUint32(raw, crc32.Checksum(raw, castagnoli))
}

// readMark returns the mark of a store. It returns the zero mark if the file is missing, unreadable or torn, because a
// power failure can cause that.
func readMark(disk vfs.FS, dir string) (m syncMark) {
	const end = markBytes - checksumBytes
	raw, err := readFile(disk, disk.PathJoin(dir, markName))
	if err != nil || len(raw) < markBytes || crc32.Checksum(raw[:end], castagnoli) != binary.BigEndian.Uint32(raw[end:]) {
		return m
	}
	m.manifest, m.options = decodeExtent(raw), binary.BigEndian.Uint64(raw[optionsAt:])
	for i := range maxMarkedLogs {
		m.noteLog(decodeExtent(raw[(1+i)*extentBytes:]))
	}
	return m
}

func readFile(disk vfs.FS, path string) ([]byte, error) {
	file, err := disk.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(file)
}

// createFile writes and syncs a file. The caller syncs the directory.
func createFile(disk vfs.FS, path string, content []byte) error {
	file, err := disk.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Sync(), file.Close())
}

// fileKind is the pattern of the names of one kind of Pebble's files.
type fileKind struct{ prefix, suffix string }

var (
	logFiles      = fileKind{suffix: ".log"}
	tableFiles    = fileKind{suffix: ".sst"}
	manifestFiles = fileKind{prefix: "MANIFEST-"}
	optionsFiles  = fileKind{prefix: "OPTIONS-"}
)

func (k fileKind) name(number uint64) string {
	return fmt.Sprintf("%s%06d%s", k.prefix, number, k.suffix)
}

// number returns the number in a file's name, or 0 if the file is of another kind.
func (k fileKind) number(name string) uint64 {
	n, err := strconv.ParseUint(strings.TrimSuffix(strings.TrimPrefix(name, k.prefix), k.suffix), 10, 64)
	if err != nil || k.name(n) != name {
		return 0
	}
	return n
}

// numbers returns the sorted numbers of the files of this kind.
func (k fileKind) numbers(names []string) (numbers []uint64) {
	for _, name := range names {
		if n := k.number(name); n != 0 {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	return numbers
}
