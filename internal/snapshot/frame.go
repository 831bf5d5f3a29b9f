package snapshot

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"
)

const (
	magicPrefix = "chord snapshot "
	magic       = magicPrefix + "1\n"

	headerFrame  = 'H'
	recordsFrame = 'R'
	endFrame     = 'E'

	headBytes  = 1 + 4
	sumBytes   = 8
	maxPayload = 256 << 20
	maxJSON    = 1 << 20
	// maxUnsizedBatch is the largest batch whose Zstandard header may omit the size.
	maxUnsizedBatch = 1 << 10
)

// ErrInvalid means that the input is not a complete and intact snapshot that this build can read. Retrying does not
// help.
var ErrInvalid = errors.New("not a valid snapshot")

type frameWriter struct {
	out io.Writer // also writes to sum
	sum *xxhash.Digest
}

func newFrameWriter(w io.Writer) (frameWriter, error) {
	sum := xxhash.New()
	f := frameWriter{io.MultiWriter(w, sum), sum}
	_, err := io.WriteString(f.out, magic)
	return f, err
}

func (f frameWriter) write(kind byte, payload []byte) error {
	if _, err := f.out.Write(binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(payload)))); err != nil {
		return err
	}
	if _, err := f.out.Write(payload); err != nil {
		return err
	}
	_, err := f.out.Write(f.sum.Sum(nil))
	return err
}

type frameReader struct {
	in     io.Reader // also writes to sum
	sum    *xxhash.Digest
	offset int64
	buffer []byte // for payloads
}

func newFrameReader(r io.Reader) (*frameReader, error) {
	sum := xxhash.New()
	f := &frameReader{in: io.TeeReader(r, sum), sum: sum}
	first := make([]byte, len(magic))
	if err := f.read(first); err != nil {
		return nil, err
	}
	switch {
	case string(first) == magic:
		return f, nil
	case bytes.HasPrefix(first, []byte(magicPrefix)):
		return nil, fmt.Errorf("%w: its format is unknown to this build; try a newer chord", ErrInvalid)
	}
	return nil, fmt.Errorf(`%w: it is encrypted, or was not written by "chord snapshot save"`, ErrInvalid)
}

// read fills b.
func (f *frameReader) read(b []byte) error {
	n, err := io.ReadFull(f.in, b)
	f.offset += int64(n)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return fmt.Errorf("%w: it ends unexpectedly after %d bytes", ErrInvalid, f.offset)
	}
	return err
}

// next returns a verified frame. The payload is valid until the next call.
func (f *frameReader) next() (kind byte, payload []byte, err error) {
	start := f.offset
	var head [headBytes]byte
	if err := f.read(head[:]); err != nil {
		return 0, nil, err
	}
	kind, length := head[0], binary.BigEndian.Uint32(head[1:])
	// The checksum comes too late to protect the allocation, so the start of the payload must confirm the length.
	prefix := make([]byte, min(length, zstd.HeaderMaxSize))
	if err := f.read(prefix); err != nil {
		return 0, nil, err
	}
	if length > payloadLimit(kind, prefix) {
		return 0, nil, fmt.Errorf("%w: the frame at byte %d is corrupt", ErrInvalid, start)
	}
	if int(length) > len(f.buffer) {
		f.buffer = make([]byte, length)
	}
	payload = f.buffer[:length]
	copy(payload, prefix)
	if err := f.read(payload[len(prefix):]); err != nil {
		return 0, nil, err
	}
	want := f.sum.Sum64()
	var sum [sumBytes]byte
	if err := f.read(sum[:]); err != nil {
		return 0, nil, err
	}
	if binary.BigEndian.Uint64(sum[:]) != want {
		return 0, nil, fmt.Errorf("%w: bytes %d to %d fail their checksum", ErrInvalid, start, f.offset)
	}
	if kind == endFrame {
		err = f.expectEOF()
	}
	return kind, payload, err
}

// payloadLimit returns the greatest length of an intact payload that begins with prefix.
func payloadLimit(kind byte, prefix []byte) uint32 {
	if kind != recordsFrame {
		return maxJSON
	}
	size := batchLimit(prefix)
	return min(size+size/128+64, maxPayload) // incompressible data grows only by the headers of its blocks
}

// batchLimit returns the greatest size of a batch whose compressed form begins with prefix, or 0 if it is invalid.
func batchLimit(prefix []byte) uint32 {
	var h zstd.Header
	err := h.Decode(prefix)
	switch {
	case err != nil, h.FrameContentSize > maxPayload:
		return 0
	case !h.HasFCS:
		return maxUnsizedBatch
	}
	return uint32(h.FrameContentSize)
}

func (f *frameReader) expectEOF() error {
	_, err := io.CopyN(io.Discard, f.in, 1)
	switch err {
	case io.EOF:
		return nil
	case nil:
		return fmt.Errorf("%w: other data follows its end at byte %d", ErrInvalid, f.offset)
	}
	return err
}

// VerifyChecksums reads a whole snapshot without decoding it. That is much faster than a Reader, and finds any damage
// that the file has suffered since it was written.
func VerifyChecksums(r io.Reader) (totals Totals, _ error) {
	f, err := newFrameReader(r)
	var payload []byte
	for kind := byte(0); err == nil && kind != endFrame; {
		kind, payload, err = f.next()
	}
	if err != nil {
		return totals, err
	}
	if err := json.Unmarshal(payload, &totals); err != nil {
		return totals, fmt.Errorf("%w: its totals are malformed", ErrInvalid)
	}
	return totals, nil
}
