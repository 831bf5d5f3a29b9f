package direct

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/block/blockkind"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// index is what the Reader keeps in memory of one file.
type index struct {
	filter     []byte     // nil if the file has none
	separators []byte     // for each data block, a key that is not below its keys and not above those of the next block
	ends       []blockEnd // for each data block, after a first element of zeros
	deletions  []span     // the range deletions, in order

	servedBytes int64 // the uncompressed size of the blocks that are small enough for the Reader
}

// blockEnd is where a data block ends in the file, and where its separator ends.
type blockEnd struct{ offset, separator uint32 }

type span struct{ start, end []byte }

// filterPolicy reads filters with any number of bits per key.
const filterPolicy = bloom.FilterPolicy(0)

func (x *index) bytes() int64 {
	const endBytes, spanBytes = 8, 48
	n := cap(x.filter) + cap(x.separators) + endBytes*cap(x.ends) + spanBytes*cap(x.deletions)
	for _, s := range x.deletions {
		n += cap(s.start) + cap(s.end)
	}
	return int64(n)
}

func (x *index) blocks() int { return len(x.ends) - 1 }

func (x *index) separator(n int) []byte {
	return x.separators[x.ends[n].separator:x.ends[n+1].separator]
}

// seek returns the number of the first block that may have a key.
func (x *index) seek(key []byte) int {
	return sort.Search(x.blocks(), func(n int) bool { return bytes.Compare(key, x.separator(n)) <= 0 })
}

func (x *index) mayContain(key []byte) bool {
	return x.filter == nil || filterPolicy.MayContain(pebble.TableFilter, x.filter, key)
}

func (x *index) deletes(key []byte) bool {
	i := sort.Search(len(x.deletions), func(i int) bool { return bytes.Compare(key, x.deletions[i].end) < 0 })
	return i < len(x.deletions) && bytes.Compare(key, x.deletions[i].start) >= 0
}

// borrowedFile keeps a table's reader from closing the file.
type borrowedFile struct{ vfs.File }

func (borrowedFile) Close() error { return nil }

// readIndex reads the index of a file, and verifies the checksums of the blocks that it reads.
func readIndex(handle vfs.File, c *Config) (*index, error) {
	readable, err := sstable.NewSimpleReadable(borrowedFile{handle})
	if err != nil {
		return nil, err
	}
	table, err := sstable.NewReader(context.Background(), readable, c.tables)
	if err != nil {
		return nil, err
	}
	defer func() { _ = table.Close() }() // it was only read
	properties, err := table.ReadPropertiesBlock(context.Background(), nil)
	if err != nil {
		return nil, err
	}
	if err := checkFormat(table, &properties); err != nil {
		return nil, err
	}
	layout, err := table.Layout()
	if err != nil {
		return nil, err
	}
	x := &index{ends: make([]blockEnd, 1, len(layout.Data)+1)}
	for _, h := range layout.Index {
		if err := withBlock(table, h, x.addBlocks); err != nil {
			return nil, err
		}
	}
	x.separators = bytes.Clone(x.separators) // without the spare capacity
	x.estimateServed(&properties, c.MaxBlockBytes)
	named := func(h sstable.NamedBlockHandle) bool { return h.Name == "fullfilter."+filterPolicy.Name() }
	if i := slices.IndexFunc(layout.Filter, named); i >= 0 {
		err = withBlock(table, layout.Filter[i].Handle, func(data []byte) error {
			x.filter = bytes.Clone(data)
			return nil
		})
	}
	return x, errors.Join(err, x.addDeletions(table, c.Prefix))
}

func withBlock(table *sstable.Reader, h block.Handle, use func(data []byte) error) error {
	noMetadata := func(*block.Metadata, []byte) error { return nil }
	buffer, err := table.BlockReader().Read(context.Background(), block.NoReadEnv, nil, h, blockkind.Metadata, noMetadata)
	if err != nil {
		return err
	}
	defer buffer.Release()
	return use(buffer.BlockData())
}

// addBlocks appends the data blocks of one index block. They must follow each other in the file without a gap.
func (x *index) addBlocks(indexBlock []byte) error {
	var it colblk.IndexIter
	if err := it.Init(pebble.DefaultComparer, indexBlock, sstable.NoTransforms); err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		h, err := it.BlockHandleWithProperties()
		if err != nil {
			return err
		}
		x.separators = append(x.separators, it.Separator()...)
		size := h.Length + block.TrailerLen
		if h.Offset != uint64(x.ends[x.blocks()].offset) || max(h.Offset+size, uint64(len(x.separators))) > math.MaxInt32 {
			return errors.ErrUnsupported
		}
		x.ends = append(x.ends, blockEnd{uint32(h.Offset + size), uint32(len(x.separators))})
	}
	return nil
}

// estimateServed sets servedBytes, assuming that all blocks are compressed equally well.
func (x *index) estimateServed(p *sstable.Properties, maxBlockBytes int) {
	expansion := max(float64(p.RawKeySize+p.RawValueSize)/float64(max(p.DataSize, 1)), 1)
	for n := range x.blocks() {
		if size := float64(x.ends[n+1].offset-x.ends[n].offset) * expansion; size <= float64(maxBlockBytes) {
			x.servedBytes += int64(size)
		}
	}
}

// addDeletions appends the range deletions that may cover keys with the prefix.
func (x *index) addDeletions(table *sstable.Reader, prefix byte) error {
	it, err := table.NewRawRangeDelIter(context.Background(), sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if it == nil || err != nil {
		return err
	}
	defer it.Close()
	deletion, err := it.SeekGE([]byte{prefix})
	for ; deletion != nil && err == nil; deletion, err = it.Next() {
		x.deletions = append(x.deletions, span{bytes.Clone(deletion.Start), bytes.Clone(deletion.End)})
	}
	return err
}
