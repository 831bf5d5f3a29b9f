package store

import (
	"encoding/binary"
	"errors"
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/chordkv/chord/internal/contract/treediff"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// The hash tree makes digests cheap. Each node of the tree, called a block, covers an interval of ring positions. A
// block stores the number of records in its interval and the sum of their hashes. It is either a leaf or has 16
// children, one for each value of the next hexadecimal digit of the position. A sum does not depend on the order of
// writes, so a write changes only the blocks on the path from the root to its leaf. A digest takes the sums of whole
// blocks from the tree, and reads records only where the key range covers part of a leaf.
//
// The tree grows with the data. A leaf with too many records or bytes is split, which requires reading its records. The
// shape of the tree is private to the store: replicas whose trees have different shapes still compute the same digest
// for a key range.
const (
	splitAt = treediff.LeafRecords
	// maxLeafBytes limits a leaf with more than one record, and thus what a digest reads at each end of its key range.
	maxLeafBytes = 1 << 20
	// joinAt is the record count at which a block's children are merged into one leaf. It is well below splitAt, so
	// that a block does not alternate between splitting and merging.
	joinAt = splitAt / 4
	// maxDepth is the maximum depth of a leaf, in hexadecimal digits of the position. A delta carries one more digit,
	// which selects a child of the leaf.
	maxDepth = 2*digitsBytes - 1
)

// block is a node of the hash tree. Many goroutines may add to the sums concurrently. Changing kids requires exclusive
// access, with no concurrent additions.
type block struct {
	count atomic.Int64
	hash  atomic.Uint64
	kids  atomic.Pointer[[16]block] // nil for a leaf
	// largest is the highest sizeClass in a leaf since its last recount. An exact total is not available, because a write
	// does not know the size of the record that it replaces.
	largest atomic.Uint32
}

// sizeClass n stands for a record of at most smallRecord<<n bytes. Memory uses only class 0, because it can list
// records without reading their values.
type sizeClass uint8

const smallRecord = 512

func classOf(bytes int) sizeClass { return sizeClass(bits.Len(uint(bytes / smallRecord))) }

// bytes returns an upper bound on the size of a leaf's records.
func (b *block) bytes() int64 { return b.count.Load() * smallRecord << b.largest.Load() }

func (b *block) summary() kv.Summary {
	return kv.Summary{Count: uint64(b.count.Load()), Hash: b.hash.Load()}
}

// delta is the change that one write makes to the sums of the blocks that contain its key.
type delta struct {
	prefix digits
	count  int64
	hash   uint64
	size   sizeClass // of the new record
}

// deltaOfNew returns the delta that adds a record of the given size.
func deltaOfNew(id ring.ID, key []byte, v kv.Version, bytes int) delta {
	return delta{digitsOf(id), 1, EntryHash(key, v), classOf(bytes)}
}

func prefixOf(id ring.ID) uint64 { return binary.BigEndian.Uint64(id[:8]) }

// add applies a delta to block b, and to each descendant that contains the delta's prefix. The site argument is the
// location of b. add returns the leaf at the end of that path.
func (b *block) add(at site, d delta) (*block, site) {
	for {
		if d.count != 0 { // most writes are overwrites, and an atomic addition is not free
			b.count.Add(d.count)
		}
		b.hash.Add(d.hash)
		kids := b.kids.Load()
		if kids == nil {
			for was := b.largest.Load(); was < uint32(d.size); was = b.largest.Load() {
				b.largest.CompareAndSwap(was, uint32(d.size))
			}
			return b, at.of(d.prefix)
		}
		b = &kids[at.digit(d.prefix)]
		at.depth++
	}
}

// addShared adds the sum of deltas to the blocks on the path that they share, except for the last block, which it
// returns. The caller must pass each delta to that block's add. The keys of one hash tag share a dozen blocks.
func (b *block) addShared(at site, deltas []delta) (*block, site) {
	if len(deltas) < 2 {
		return b, at
	}
	sum, differing := deltas[0], digits{}
	for _, d := range deltas[1:] {
		sum.count, sum.hash = sum.count+d.count, sum.hash+d.hash
		differing.hi |= d.prefix.hi ^ sum.prefix.hi
		differing.lo |= d.prefix.lo ^ sum.prefix.lo
	}
	for kids := b.kids.Load(); kids != nil && at.digit(differing) == 0; kids = b.kids.Load() {
		b.count.Add(sum.count)
		b.hash.Add(sum.hash)
		b = &kids[at.digit(sum.prefix)]
		at.depth++
	}
	return b, at.of(sum.prefix)
}

// leaf returns the leaf that contains prefix, searching from block b. The site argument is the location of b.
func (b *block) leaf(at site, prefix digits) (*block, site) {
	for kids := b.kids.Load(); kids != nil; kids = b.kids.Load() {
		b = &kids[at.digit(prefix)]
		at.depth++
	}
	return b, at.of(prefix)
}

// find returns the block at a site of the tree whose root is b, or nil if the tree is not that deep there.
func (b *block) find(at site) *block {
	for depth := range at.depth {
		kids := b.kids.Load()
		if kids == nil {
			return nil
		}
		b = &kids[site{depth: depth}.digit(at.prefix)]
	}
	return b
}

// crowded reports whether a leaf should be split.
func (b *block) crowded(at site) bool {
	n := b.count.Load()
	return (n > splitAt || n > 1 && b.bytes() > maxLeafBytes) && at.depth < maxDepth
}

// crowdedLeaves appends to found the site of each leaf under b that should be split.
func (b *block) crowdedLeaves(at site, found []site) []site {
	kids := b.kids.Load()
	if kids == nil {
		if b.crowded(at) {
			found = append(found, at)
		}
		return found
	}
	for i := range kids {
		found = kids[i].crowdedLeaves(at.kid(i), found)
	}
	return found
}

// reshape gives b the children and the size class of another block, which covers the same records.
func (b *block) reshape(like *block) {
	b.largest.Store(like.largest.Load())
	b.kids.Store(like.kids.Load())
}

// treeBuilder builds a tree or a subtree in one pass over its records, which must be added in the store's order.
type treeBuilder struct {
	at     site // of root
	root   block
	recent []delta // the records of the most recently used leaf, kept for splitting it
}

func (t *treeBuilder) add(d delta) {
	leaf, at := t.root.add(t.at, d)
	t.recent = append(t.recent, d)
	for {
		// The deltas are sorted, so if any of them belongs to an earlier leaf, the first one does.
		if !at.holds(t.recent[0].prefix) {
			t.recent = slices.DeleteFunc(t.recent, func(d delta) bool { return !at.holds(d.prefix) })
		}
		if !leaf.crowded(at) {
			return
		}
		kids := new([16]block)
		for _, d := range t.recent {
			i := at.digit(d.prefix)
			kids[i].add(at.kid(i), d)
		}
		leaf.kids.Store(kids)
		leaf, at = leaf.leaf(at, d.prefix)
	}
}

// makeRoom gives an empty tree the shape that some records need, without adding them.
func (t *treeBuilder) makeRoom(expected []delta) {
	for _, d := range expected {
		if t.at.holds(d.prefix) {
			t.add(d)
		}
	}
	t.root.clearSums()
	t.recent = t.recent[:0]
}

func (b *block) clearSums() {
	b.count.Store(0)
	b.hash.Store(0)
	if kids := b.kids.Load(); kids != nil {
		for i := range kids {
			kids[i].clearSums()
		}
	}
}

// join finds the highest block on the path to prefix that has at most joinAt records, and turns it into a leaf. It ignores
// size classes.
func (b *block) join(at site, prefix digits) {
	for kids := b.kids.Load(); kids != nil; kids = b.kids.Load() {
		if b.count.Load() <= joinAt {
			b.kids.Store(nil)
			return
		}
		b = &kids[at.digit(prefix)]
		at.depth++
	}
}

// joinAll turns every block that has few records and bytes into a leaf. It returns the highest size class in b.
func (b *block) joinAll() (largest uint32) {
	kids := b.kids.Load()
	if kids == nil {
		if b.count.Load() == 0 {
			return 0
		}
		return b.largest.Load()
	}
	for i := range kids {
		largest = max(largest, kids[i].joinAll())
	}
	b.largest.Store(largest)
	if b.count.Load() <= joinAt && b.bytes() <= maxLeafBytes/4 {
		b.kids.Store(nil)
	}
	return largest
}

// digest adds to sum the records that are in both block b and the given span. If the span covers only part of a leaf,
// digest calls read, which must add the records of that part to sum.
func (b *block) digest(at site, in span, sum *kv.Summary, read func(span) error) error {
	whole := at.span()
	if in.first.Less(whole.first) {
		in.first = whole.first
	}
	if whole.last.Less(in.last) {
		in.last = whole.last
	}
	if in.last.Less(in.first) {
		return nil
	}
	first, last := digitsOf(in.first), digitsOf(in.last)
	kids := b.kids.Load()
	for ; kids != nil && at.digit(first) == at.digit(last); kids = b.kids.Load() {
		b = &kids[at.digit(first)]
		at.depth++
	}
	at = at.of(first)
	switch {
	case b.count.Load() == 0:
		return nil
	case in == at.span():
		sum.Count += uint64(b.count.Load())
		sum.Hash += b.hash.Load()
		return nil
	case kids == nil:
		return read(in)
	}
	for i := at.digit(first); i <= at.digit(last); i++ {
		if err := kids[i].digest(at.kid(i), in, sum, read); err != nil {
			return err
		}
	}
	return nil
}

// The stored form of a tree lists its blocks in ring order, each parent before its children:
//
//	2 * size class | number of records (varint) | sum (8), omitted if there are no records
//	1 | the 16 children
const storedParent = 1

// append appends the stored form of a block.
func (b *block) append(dst []byte) []byte {
	if kids := b.kids.Load(); kids != nil {
		dst = append(dst, storedParent)
		for i := range kids {
			dst = kids[i].append(dst)
		}
		return dst
	}
	count := b.count.Load()
	dst = binary.AppendVarint(append(dst, byte(2*b.largest.Load())), count)
	if count != 0 {
		dst = binary.BigEndian.AppendUint64(dst, b.hash.Load())
	}
	return dst
}

var errTree = errors.New("malformed hash tree")

// load parses the stored form of a block into b, which must be empty. It returns the remaining bytes.
func (b *block) load(raw []byte, depth int) (rest []byte, err error) {
	if len(raw) == 0 || depth > maxDepth {
		return nil, errTree
	}
	kind, raw := raw[0], raw[1:]
	if kind == storedParent {
		kids := new([16]block)
		for i := range kids {
			if raw, err = kids[i].load(raw, depth+1); err != nil {
				return nil, err
			}
			b.count.Add(kids[i].count.Load())
			b.hash.Add(kids[i].hash.Load())
		}
		b.kids.Store(kids)
		return raw, nil
	}
	count, n := binary.Varint(raw)
	if kind%2 != 0 || n <= 0 {
		return nil, errTree
	}
	raw = raw[n:]
	b.count.Store(count)
	b.largest.Store(uint32(kind / 2))
	if count != 0 {
		if len(raw) < 8 {
			return nil, errTree
		}
		b.hash.Store(binary.BigEndian.Uint64(raw))
		raw = raw[8:]
	}
	return raw, nil
}
