package direct

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/klauspost/compress/zstd"
)

// The layout of a data block in the one format that checkFormat accepts. Pebble exports the decoders of the columns,
// but not their numbers.
const (
	tableFormat = sstable.TableFormatPebblev7
	keySchema   = "DefaultKeySchema(leveldb.BytewiseComparator,16)" // puts the whole key into keyColumn

	headerBytes    = 4
	keyColumn      = 0
	trailerColumn  = 2
	valueColumn    = 4
	externalColumn = 5
)

func checkFormat(table *sstable.Reader, properties *sstable.Properties) error {
	format, err := table.TableFormat()
	if err != nil {
		return err
	}
	if format != tableFormat || table.BlockReader().ChecksumType() != block.ChecksumTypeCRC32c ||
		properties.KeySchemaName != keySchema || properties.ComparerName != pebble.DefaultComparer.Name {
		return errors.ErrUnsupported
	}
	return nil
}

// errNoEntry means that a file says nothing about a key, so that an older file decides.
var errNoEntry = errors.New("the table has no entry for the key")

// search is like Get for one file, but can also return errNoEntry.
func (r *Reader) search(f *file, key []byte) ([]byte, io.Closer, error) {
	x := f.index.Load()
	if x == nil || x.deletes(key) {
		return nil, nil, ErrUnsure
	}
	if !x.mayContain(key) {
		return nil, nil, errNoEntry
	}
	n := x.seek(key)
	if n == x.blocks() {
		return nil, nil, errNoEntry
	}
	b := buffers.Get().(*buffer)
	var value []byte
	err := b.read(r, f, x.ends[n].offset, x.ends[n+1].offset)
	if err == nil {
		value, err = b.find(key)
	}
	if err == nil {
		return value, b, nil
	}
	buffers.Put(b)
	if err == errNoEntry && bytes.Equal(key, x.separator(n)) { // the next block may begin with the key
		err = ErrUnsure
	}
	return nil, nil, err
}

// A buffer holds the block of one read.
type buffer struct {
	stored, expanded []byte
	decoder          colblk.BlockDecoder
	zstd             *zstd.Decoder // nil until it is needed
}

var buffers = sync.Pool{New: func() any { return new(buffer) }}

// Close implements io.Closer for the value that the block contains.
func (b *buffer) Close() error {
	buffers.Put(b)
	return nil
}

// read reads, verifies and decompresses a block. Its only error is ErrUnsure.
func (b *buffer) read(r *Reader, f *file, start, end uint32) error {
	size, maxBytes := int(end-start), r.config.MaxBlockBytes
	if size > maxBytes {
		return ErrUnsure
	}
	b.stored = slices.Grow(b.stored[:0], size)[:size]
	read := r.readAt(f, b.stored, int64(start))
	if !read || !intact(b.stored) {
		return ErrUnsure
	}
	data := b.stored[:size-block.TrailerLen]
	if method := block.CompressionIndicator(b.stored[len(data)]); method != block.NoCompressionIndicator {
		size, err := block.DecompressedLen(method, data)
		if err != nil || size > maxBytes {
			return ErrUnsure
		}
		// The decoder computes a pointer to the end of the block, which must not point into another allocation.
		b.expanded = slices.Grow(b.expanded[:0], size+1)[:size]
		if err := b.expand(method, data); err != nil {
			return ErrUnsure
		}
		data = b.expanded
	}
	b.decoder.Init(data, headerBytes)
	return nil
}

// expand fills b.expanded. Without cgo, Pebble would create a Zstandard decoder for each block, which takes several times
// as long as the decoding.
func (b *buffer) expand(method block.CompressionIndicator, data []byte) (err error) {
	if method != block.ZstdCompressionIndicator {
		return block.DecompressInto(method, data, b.expanded)
	}
	if b.zstd == nil {
		// Such a decoder has no goroutines, so it need not be closed.
		if b.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1)); err != nil {
			return err
		}
	}
	_, lengthBytes := binary.Uvarint(data) // DecompressedLen has checked the length
	expanded, err := b.zstd.DecodeAll(data[lengthBytes:], b.expanded[:0])
	if err == nil && len(expanded) != len(b.expanded) {
		return io.ErrUnexpectedEOF
	}
	copy(b.expanded, expanded) // in case the decoder has moved the data
	return err
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// intact reports whether a block matches the masked CRC-32C at its end. Pebble's own function would search a corrupt
// block for the flipped bit, which takes about 100 ms.
func intact(stored []byte) bool {
	end := len(stored) - 4
	c := crc32.Checksum(stored[:end], castagnoli)
	return (c>>15|c<<17)+0xa282ead8 == binary.LittleEndian.Uint32(stored[end:])
}

// find returns the value in the first row of a key, which is its newest.
func (b *buffer) find(key []byte) ([]byte, error) {
	if b.decoder.Rows() == 0 {
		return nil, errNoEntry
	}
	keys := b.decoder.PrefixBytes(keyColumn)
	row, found := keys.Search(key)
	if !found {
		return nil, errNoEntry
	}
	switch pebble.InternalKeyTrailer(b.decoder.Uints(trailerColumn).At(row)).Kind() {
	case pebble.InternalKeyKindSet, pebble.InternalKeyKindSetWithDelete:
		if b.decoder.Bitmap(externalColumn).At(row) {
			return nil, ErrUnsure
		}
		values := b.decoder.RawBytes(valueColumn)
		return values.At(row), nil
	case pebble.InternalKeyKindDelete, pebble.InternalKeyKindDeleteSized:
		return nil, pebble.ErrNotFound
	}
	return nil, ErrUnsure
}
