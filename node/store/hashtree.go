package store

import (
	"encoding/binary"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// The hash tree makes digests cheap. Each node of the tree, called a block, covers an interval of ring positions. A
// block stores the number of records in its interval and the sum of their hashes. It is either a leaf or has 16
// children, one for each value of the next hexadecimal digit of the position. A sum does not depend on the order of
// writes, so a write changes only the blocks on the path from the root to its leaf. A digest takes the sums of whole
// blocks from the tree, and reads records only where the key range covers part of a leaf.
//
// The tree grows with the data. A leaf with more than splitAt records is split, which requires reading its records. The
// shape of the tree is private to the store: replicas whose trees have different shapes still compute the same digest
// for a key range.
const (
	splitAt = 256
	// joinAt is the record count at which a block's children are merged into one leaf. It is well below splitAt, so
	// that a block does not alternate between splitting and merging.
	joinAt = splitAt / 4
	// maxDepth is the maximum depth of a leaf, in hexadecimal digits of the position. A delta carries one more digit,
	// which selects a child of the leaf.
	maxDepth = 15
)

// block is a node of the hash tree. Many goroutines may add to the sums concurrently. Changing kids requires exclusive
// access, with no concurrent additions.
type block struct {
	count atomic.Int64
	hash  atomic.Uint64
	kids  atomic.Pointer[[16]block] // nil for a leaf
}

// delta is the change that one write makes to the sums of the blocks that contain its key.
type delta struct {
	prefix uint64 // the first 16 hexadecimal digits of the key's ring position
	count  int64
	hash   uint64
}

// deltaOf returns the delta of a write that replaces one version of a key with another. A zero version means that there
// is no record.
func deltaOf(id ring.ID, key []byte, old, new kv.Version) delta {
	d := delta{prefix: prefixOf(id)}
	if !old.IsZero() {
		d.count--
		d.hash -= EntryHash(key, old)
	}
	if !new.IsZero() {
		d.count++
		d.hash += EntryHash(key, new)
	}
	return d
}

func prefixOf(id ring.ID) uint64 { return binary.BigEndian.Uint64(id[:8]) }

// site is the location of a block in the tree. The block covers the positions that start with the first depth
// hexadecimal digits of prefix.
type site struct {
	prefix uint64
	depth  int
}

// kid returns the site of a block's i-th child.
func (s site) kid(i int) site {
	return site{s.prefix | uint64(i)<<(60-4*s.depth), s.depth + 1}
}

// digit returns the index of the child that contains prefix.
func (s site) digit(prefix uint64) int { return int(prefix >> (60 - 4*s.depth) & 15) }

// of returns the site that has the same depth as s and contains prefix.
func (s site) of(prefix uint64) site { return site{prefix &^ s.rest(), s.depth} }

// rest returns a mask of the prefix bits that the site does not fix.
func (s site) rest() uint64 { return 1<<(64-4*s.depth) - 1 }

func (s site) holds(prefix uint64) bool { return prefix&^s.rest() == s.prefix }

// span returns the ring positions that the site covers.
func (s site) span() span {
	all := span{last: ring.ID{}.Prev()}
	binary.BigEndian.PutUint64(all.first[:8], s.prefix)
	binary.BigEndian.PutUint64(all.last[:8], s.prefix|s.rest())
	return all
}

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
	sum, differing := deltas[0], uint64(0)
	for _, d := range deltas[1:] {
		sum.count, sum.hash = sum.count+d.count, sum.hash+d.hash
		differing |= d.prefix ^ sum.prefix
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
func (b *block) leaf(at site, prefix uint64) (*block, site) {
	for kids := b.kids.Load(); kids != nil; kids = b.kids.Load() {
		b = &kids[at.digit(prefix)]
		at.depth++
	}
	return b, at.of(prefix)
}

// crowded reports whether a leaf should be split.
func (b *block) crowded(at site) bool { return b.count.Load() > splitAt && at.depth < maxDepth }

// crowdedLeaves appends to found the prefix of each leaf under b that should be split.
func (b *block) crowdedLeaves(at site, found []uint64) []uint64 {
	kids := b.kids.Load()
	if kids == nil {
		if b.crowded(at) {
			found = append(found, at.prefix)
		}
		return found
	}
	for i := range kids {
		found = kids[i].crowdedLeaves(at.kid(i), found)
	}
	return found
}

// split gives a leaf 16 children. The caller has computed their sums by reading the leaf's records.
func (b *block) split(sums *[16]kv.Summary) {
	kids := new([16]block)
	for i := range kids {
		kids[i].count.Store(int64(sums[i].Count))
		kids[i].hash.Store(sums[i].Hash)
	}
	b.kids.Store(kids)
}

// treeBuilder builds a tree in one pass over the records, which must be added in the store's order.
type treeBuilder struct {
	root   block
	recent []delta // the records of the most recently used leaf, kept for splitting it
}

func (t *treeBuilder) add(d delta) {
	leaf, at := t.root.add(site{}, d)
	t.recent = append(t.recent, d)
	for {
		// The deltas are sorted, so if any of them belongs to an earlier leaf, the first one does.
		if !at.holds(t.recent[0].prefix) {
			t.recent = slices.DeleteFunc(t.recent, func(d delta) bool { return !at.holds(d.prefix) })
		}
		if !leaf.crowded(at) {
			return
		}
		var kids [16]kv.Summary
		for _, d := range t.recent {
			kid := &kids[at.digit(d.prefix)]
			kid.Count++
			kid.Hash += d.hash
		}
		leaf.split(&kids)
		leaf, at = leaf.leaf(at, d.prefix)
	}
}

// join finds the highest block on the path to prefix that has at most joinAt records, and turns it into a leaf.
func (b *block) join(at site, prefix uint64) {
	for kids := b.kids.Load(); kids != nil; kids = b.kids.Load() {
		if b.count.Load() <= joinAt {
			b.kids.Store(nil)
			return
		}
		b = &kids[at.digit(prefix)]
		at.depth++
	}
}

// joinAll turns every block that has at most joinAt records into a leaf.
func (b *block) joinAll() {
	kids := b.kids.Load()
	if kids == nil {
		return
	}
	if b.count.Load() <= joinAt {
		b.kids.Store(nil)
		return
	}
	for i := range kids {
		kids[i].joinAll()
	}
}

// digest adds to sum the records that are in both block b and the given span. If the span covers only part of a leaf,
// digest calls read, which must add the records of that part to sum.
func (b *block) digest(at site, in span, sum *kv.Summary, read func(span) error) error {
	whole := at.span()
	disjoint := whole.last.Less(in.first) || in.last.Less(whole.first)
	if disjoint || b.count.Load() == 0 {
		return nil
	}
	coversFirst := !whole.first.Less(in.first)
	coversLast := !in.last.Less(whole.last)
	if coversFirst && coversLast {
		sum.Count += uint64(b.count.Load())
		sum.Hash += b.hash.Load()
		return nil
	}
	kids := b.kids.Load()
	if kids == nil {
		if !coversFirst {
			whole.first = in.first
		}
		if !coversLast {
			whole.last = in.last
		}
		return read(whole)
	}
	for i := range kids {
		if err := kids[i].digest(at.kid(i), in, sum, read); err != nil {
			return err
		}
	}
	return nil
}

// The stored form of a tree lists its blocks in ring order, each parent before its children:
//
//	0 | number of records (varint) | sum (8), omitted if there are no records
//	1 | the 16 children
const (
	storedLeaf   = 0
	storedParent = 1
)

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
	dst = binary.AppendVarint(append(dst, storedLeaf), count)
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
	if kind != storedLeaf || n <= 0 {
		return nil, errTree
	}
	raw = raw[n:]
	b.count.Store(count)
	if count != 0 {
		if len(raw) < 8 {
			return nil, errTree
		}
		b.hash.Store(binary.BigEndian.Uint64(raw))
		raw = raw[8:]
	}
	return raw, nil
}
