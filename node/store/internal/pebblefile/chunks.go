package pebblefile

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/node/store/internal/codec"
)

// This file reads Pebble's logs and manifests. Pebble's own reader cannot continue after an invalid record, and does
// not return the headers.
//
// A file consists of blocks. A record consists of chunks, none of which crosses the end of a block. A chunk has one of
// three headers, whose integers are little endian:
//
//	types 1 to 4, in manifests    masked CRC-32C (4) | length (2) | type
//	types 5 to 8, in older logs   the same | log number (4)
//	types 9 to 12, in logs        the same | log number (4) | synced offset (8)
//
// The four types of each group stand for a whole record, and for its first, a middle and its last chunk. Zeros fill the
// end of a block that has no room for a header. A closed log ends with a trailer, which zeros or stale data may follow.
const (
	chunkBlockBytes     = 32 << 10
	manifestHeaderBytes = 7
	oldLogHeaderBytes   = 11
	logHeaderBytes      = 19
	trailerBytes        = oldLogHeaderBytes
)

// chunk is a valid part of a record.
type chunk struct {
	payload     []byte // valid only during the visit
	first, last bool   // its position in its record
	synced      uint64 // a lower bound on the synced length of the log when the chunk was written
	gaps        int    // the number of invalid places before the chunk
}

// chunkScan is the result of reading a file.
type chunkScan struct {
	intact int64 // the length of the file's valid beginning
	gaps   int   // the number of invalid places, including a torn or stale end
	closed bool  // the scan has ended at a trailer
}

// scanChunks visits the valid chunks of the log with the given number, or of a manifest if that is 0. It continues after
// invalid data and after failed reads, and returns the first error.
func scanChunks(disk vfs.FS, path string, log uint64, visit func(chunk)) (s chunkScan, failed error) {
	file, err := disk.Open(path)
	if err != nil {
		return s, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return s, err
	}
	buffer := make([]byte, min(chunkBlockBytes, info.Size()))
	for offset := int64(0); offset < info.Size() && !s.closed; offset += chunkBlockBytes {
		n, err := file.ReadAt(buffer, offset)
		s.scanBlock(buffer[:n], log, visit)
		if err != nil && !errors.Is(err, io.EOF) {
			failed = cmp.Or(failed, err)
			s.gaps++
		}
	}
	return s, failed
}

func (s *chunkScan) scanBlock(block []byte, log uint64, visit func(chunk)) {
	trailer := binary.LittleEndian.AppendUint32([]byte{6: 5}, uint32(log)+1)
	maxPadding := logHeaderBytes - 1
	if log == 0 {
		maxPadding = manifestHeaderBytes - 1
	}
	for rest := block; len(rest) > 0 && !s.closed; {
		c, size := decodeChunk(rest, log)
		switch {
		case size > 0:
			c.gaps = s.gaps
			visit(c)
		case len(block) == chunkBlockBytes && len(rest) <= maxPadding && len(bytes.TrimLeft(rest, "\x00")) == 0:
			size = len(rest)
		case log != 0 && bytes.HasPrefix(rest, trailer):
			size, s.closed = trailerBytes, true
		case s.gaps > 0 && len(rest) == len(block):
			// Searching all the stale data of a reused log would be slow, and a stored value could pass for a chunk.
			size = len(rest)
			s.gaps++
		default:
			size = nextChunk(rest, log)
			s.gaps++
		}
		if s.gaps == 0 {
			s.intact += int64(size)
		}
		rest = rest[size:]
	}
}

// nextChunk returns the offset of the first valid chunk in raw, or the length of raw.
func nextChunk(raw []byte, log uint64) int {
	for i := range raw {
		if _, size := decodeChunk(raw[i:], log); size > 0 {
			return i
		}
	}
	return len(raw)
}

// decodeChunk parses the chunk at the start of raw. The size includes the header, and is 0 if the chunk is invalid.
func decodeChunk(raw []byte, log uint64) (c chunk, size int) {
	if len(raw) < manifestHeaderBytes || raw[6] < 1 || raw[6] > 12 {
		return c, 0
	}
	group, position := (raw[6]-1)/4, (raw[6]-1)%4
	header := [...]int{manifestHeaderBytes, oldLogHeaderBytes, logHeaderBytes}[group]
	size = header + int(binary.LittleEndian.Uint16(raw[4:]))
	if size > len(raw) || (log == 0) != (header == manifestHeaderBytes) {
		return c, 0
	}
	if stale := log != 0 && binary.LittleEndian.Uint32(raw[7:]) != uint32(log); stale {
		return c, 0
	}
	if maskedChecksum(raw[6:size]) != binary.LittleEndian.Uint32(raw) {
		return c, 0
	}
	c = chunk{payload: raw[header:size], first: position <= 1, last: position == 0 || position == 3}
	if header == logHeaderBytes {
		c.synced = binary.LittleEndian.Uint64(raw[oldLogHeaderBytes:])
	}
	return c, size
}

// maskedChecksum returns the masked CRC-32C of LevelDB's formats.
func maskedChecksum(b []byte) uint32 {
	c := crc32.Checksum(b, codec.Castagnoli)
	return (c>>15 | c<<17) + 0xa282ead8
}

// assembler joins chunks into records.
type assembler struct {
	record []byte
	open   bool // record has the first chunks of a record
	gaps   int  // of those chunks
}

// add returns the record that a chunk completes, or nil. The record is valid until the next call.
func (a *assembler) add(c chunk) []byte {
	if c.first {
		a.record, a.open, a.gaps = a.record[:0], true, c.gaps
	}
	if !a.open || a.gaps != c.gaps {
		return nil
	}
	a.record, a.open = append(a.record, c.payload...), !c.last
	if a.open {
		return nil
	}
	return a.record
}

// Emptied reports whether a log that has records has been truncated and then written to. Such a write restores the size
// of the file, and leaves zeros in place of the first record's header.
func Emptied(log io.ReaderAt) (bool, error) {
	var header [oldLogHeaderBytes]byte
	_, err := log.ReadAt(header[:], 0)
	return err == nil && header == [len(header)]byte{}, err
}
