package snapshot

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/chordkv/chord/internal/snapshot/codec"
	"github.com/chordkv/chord/node"
)

// Reader reads a snapshot. Its errors either come from the input or wrap ErrInvalid. It must not be used after one.
type Reader struct {
	header Header
	frames *frameReader
	tally  tally
	zstd   *zstd.Decoder
}

// NewReader reads the header of a snapshot.
func NewReader(in io.Reader) (_ *Reader, err error) {
	r := new(Reader)
	if r.frames, err = newFrameReader(in); err != nil {
		return nil, err
	}
	kind, payload, err := r.frames.next()
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(payload, &r.header)
	if err != nil || kind != headerFrame || r.header.ID == 0 {
		return nil, fmt.Errorf("%w: its header is malformed", ErrInvalid)
	}
	r.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxPayload), zstd.WithDecodeAllCapLimit(true))
	return r, err
}

// Header returns the snapshot's header.
func (r *Reader) Header() Header { return r.header }

// Totals counts the records that have been read.
func (r *Reader) Totals() Totals { return r.tally.Totals }

// Next returns the next records, with their Place set. They are intact, and the caller may keep them. Next returns
// io.EOF only if the snapshot was complete.
func (r *Reader) Next() ([]node.Record, error) {
	kind, payload, err := r.frames.next()
	if err != nil {
		return nil, err
	}
	switch kind {
	case recordsFrame:
		records, err := r.decode(payload)
		if err != nil {
			return nil, fmt.Errorf("%w: before byte %d: %w", ErrInvalid, r.frames.offset, err)
		}
		return records, nil
	case endFrame:
		var want Totals
		err := json.Unmarshal(payload, &want)
		if err != nil || want.Records != r.tally.Records {
			return nil, fmt.Errorf("%w: it has %d records, but should have %d", ErrInvalid, r.tally.Records, want.Records)
		}
		return nil, io.EOF
	}
	return nil, fmt.Errorf("%w: it has an unexpected frame of kind %q", ErrInvalid, kind)
}

func (r *Reader) decode(payload []byte) ([]node.Record, error) {
	const slack = 16 // lets the decoder use its faster copy loop
	raw, err := r.zstd.DecodeAll(payload, make([]byte, 0, batchLimit(payload)+slack))
	if err != nil {
		return nil, err
	}
	records, err := codec.Decode(raw)
	if err != nil {
		return nil, err
	}
	for i := range records {
		records[i].Place = r.header.Placement.Of(records[i].Key)
	}
	return records, r.tally.add(&r.header, records)
}
