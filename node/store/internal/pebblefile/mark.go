package pebblefile

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/node/store/internal/codec"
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
	MarkName = "synced"
	// MarkBytes is the size of a sector, which most disks write atomically.
	MarkBytes   = 512
	extentBytes = 16
	optionsAt   = MarkBytes - codec.ChecksumBytes - 8
	// maxMarkedLogs is far more than the logs that can await their flush before Pebble stalls writes.
	maxMarkedLogs = optionsAt/extentBytes - 1
)

// Extent is the beginning of a numbered file.
type Extent struct {
	Number uint64
	Bytes  int64
}

// SyncMark is the content of the file MarkName. The zero mark requires nothing.
type SyncMark struct {
	Manifest Extent
	Logs     []Extent // oldest first; those that have been flushed mean nothing
	Options  uint64   // identifies the run that wrote the mark, because Pebble creates an options file at each start
}

// NoteLog records the synced part of the newest log. It omits a log without records, on which nothing depends.
func (m *SyncMark) NoteLog(log Extent) {
	switch n := len(m.Logs); {
	case log.Bytes <= trailerBytes:
	case n > 0 && m.Logs[n-1].Number == log.Number:
		m.Logs[n-1] = log
	case n == maxMarkedLogs:
		m.Logs = append(slices.Delete(m.Logs, 0, 1), log)
	default:
		m.Logs = append(m.Logs, log)
	}
}

// LogBytes returns the synced length of a log, or 0 if it is unknown.
func (m *SyncMark) LogBytes(number uint64) int64 {
	if i := slices.IndexFunc(m.Logs, func(e Extent) bool { return e.Number == number }); i >= 0 {
		return m.Logs[i].Bytes
	}
	return 0
}

func (e Extent) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, e.Number), uint64(e.Bytes))
}

func decodeExtent(raw []byte) Extent {
	return Extent{binary.BigEndian.Uint64(raw), int64(binary.BigEndian.Uint64(raw[8:]))}
}

// Encode returns the content of the file, in the memory of buffer.
func (m *SyncMark) Encode(buffer *[MarkBytes]byte) []byte {
	clear(buffer[:])
	raw := m.Manifest.append(buffer[:0])
	for _, log := range m.Logs {
		raw = log.append(raw)
	}
	raw = binary.BigEndian.AppendUint64(raw[:optionsAt], m.Options)
	return binary.BigEndian.AppendUint32(raw, crc32.Checksum(raw, codec.Castagnoli))
}

// ReadMark returns the mark of a store. It returns the zero mark if the file is missing, unreadable or torn, because a
// power failure can cause that.
func ReadMark(disk vfs.FS, dir string) (m SyncMark) {
	const end = MarkBytes - codec.ChecksumBytes
	raw, err := readFile(disk, disk.PathJoin(dir, MarkName))
	if err != nil || len(raw) < MarkBytes || crc32.Checksum(raw[:end], codec.Castagnoli) != binary.BigEndian.Uint32(raw[end:]) {
		return m
	}
	m.Manifest, m.Options = decodeExtent(raw), binary.BigEndian.Uint64(raw[optionsAt:])
	for i := range maxMarkedLogs {
		m.NoteLog(decodeExtent(raw[(1+i)*extentBytes:]))
	}
	return m
}
