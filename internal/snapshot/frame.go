package snapshot

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"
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
	in      io.Reader // also writes to sum
	sum     *xxhash.Digest
	offset  int64
	payload bytes.Buffer
}

func newFrameReader(r io.Reader) (*frameReader, error) {
	sum := xxhash.New()
	f := &frameReader{in: io.TeeReader(r, sum), sum: sum}
	var first bytes.Buffer
	if err := f.read(&first, int64(len(magic))); err != nil {
		return nil, err
	}
	switch {
	case first.String() == magic:
		return f, nil
	case bytes.HasPrefix(first.Bytes(), []byte(magicPrefix)):
		return nil, fmt.Errorf("%w: its format is unknown to this build; try a newer chord", ErrInvalid)
	}
	return nil, fmt.Errorf(`%w: it is encrypted, or was not written by "chord snapshot save"`, ErrInvalid)
}

// read replaces the contents of a buffer with the next n bytes. The buffer grows with the input, because n may be
// corrupt.
func (f *frameReader) read(into *bytes.Buffer, n int64) error {
	into.Reset()
	got, err := io.CopyN(into, f.in, n)
	f.offset += got
	if err == io.EOF {
		return fmt.Errorf("%w: it ends unexpectedly after %d bytes", ErrInvalid, f.offset)
	}
	return err
}

// next returns a verified frame. The payload is valid until the next call.
func (f *frameReader) next() (kind byte, payload []byte, err error) {
	start := f.offset
	var field bytes.Buffer
	if err := f.read(&field, headBytes); err != nil {
		return 0, nil, err
	}
	kind, length := field.Bytes()[0], binary.BigEndian.Uint32(field.Bytes()[1:])
	if length > maxPayload {
		return 0, nil, fmt.Errorf("%w: the length at byte %d is corrupt", ErrInvalid, start)
	}
	if err := f.read(&f.payload, int64(length)); err != nil {
		return 0, nil, err
	}
	want := f.sum.Sum64()
	if err := f.read(&field, sumBytes); err != nil {
		return 0, nil, err
	}
	if binary.BigEndian.Uint64(field.Bytes()) != want {
		return 0, nil, fmt.Errorf("%w: bytes %d to %d fail their checksum", ErrInvalid, start, f.offset)
	}
	if kind == endFrame {
		err = f.expectEOF()
	}
	return kind, f.payload.Bytes(), err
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
