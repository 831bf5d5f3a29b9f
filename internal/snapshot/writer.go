package snapshot

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/klauspost/compress/zstd"

	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/internal/snapshot/codec"
	"github.com/chordkv/chord/node"
)

// frameLimit bounds the memory that a reader needs.
var frameLimit = bulk.Limit{Records: codec.MaxRecords, Bytes: 2 << 20}

// Writer writes a snapshot. It must not be used after an error.
type Writer struct {
	header      Header
	frames      frameWriter
	tally       tally
	zstd        *zstd.Encoder
	raw, packed []byte
}

// NewWriter begins a snapshot. It chooses Header.ID if that is 0.
func NewWriter(out io.Writer, h Header) (_ *Writer, err error) {
	for h.ID == 0 {
		h.ID = rand.Uint64()
	}
	w := &Writer{header: h}
	w.zstd, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	if w.frames, err = newFrameWriter(out); err != nil {
		return nil, err
	}
	return w, w.writeJSON(headerFrame, h)
}

// Header returns the header as it was written.
func (w *Writer) Header() Header { return w.header }

// Totals counts the records that have been written.
func (w *Writer) Totals() Totals { return w.tally.Totals }

// Write adds records, which must have their Place set and must continue in ring order. It does not keep them.
func (w *Writer) Write(records []node.Record) error {
	if err := w.tally.add(&w.header, records); err != nil {
		return err
	}
	for len(records) > 0 {
		n, size := 0, 0
		for ; n < len(records) && frameLimit.Allows(n+1, size+records[n].Size()); n++ {
			size += records[n].Size()
		}
		w.raw = codec.Append(w.raw[:0], records[:n])
		w.packed = w.zstd.EncodeAll(w.raw, w.packed[:0])
		if max(len(w.raw), len(w.packed)) > maxPayload {
			return fmt.Errorf("the record of the key %.100q is too large for a snapshot", records[0].Key)
		}
		if err := w.frames.write(recordsFrame, w.packed); err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// Close marks the snapshot as complete, so it must be called only after the last record. It does not close the output.
func (w *Writer) Close() error { return w.writeJSON(endFrame, w.tally.Totals) }

func (w *Writer) writeJSON(kind byte, v any) error {
	payload, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.frames.write(kind, payload)
}
