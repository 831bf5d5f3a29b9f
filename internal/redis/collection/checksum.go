package collection

import (
	"bytes"
	"encoding/binary"

	"github.com/zeebo/xxh3"
)

// After a loss of data, a page may be older or newer than its head expects, and still have the expected number of
// elements. An inner page therefore records a checksum of each child. The checksums take the place of the first child's
// least key, which no version of this package uses:
//
//	checksumMark | generation | epoch | checksum of each child (4; zero if unknown)
//
// Earlier releases change pages without updating checksums. A root therefore records the generation of its head, which
// is zero in other pages. If that number is not the head's generation, an earlier release wrote the head. A new epoch
// then begins, and checksums of other epochs are ignored.

// checksumMark does not begin any key of a sorted set, because it is not the encoding of a score.
const checksumMark = "\xff\xff\xff\xff\xff\xff\xff\xff"

func checksum(body []byte) uint32 { return uint32(xxh3.Hash(body)) | 1 }

// checksumsSize is an upper bound on the bytes that the checksums of n children take.
func checksumsSize(n int) int { return len(checksumMark) + 3*binary.MaxVarintLen64 + 4*n }

// stamp prepares the trees for encoding. The parent of a changed page changes too, because it holds the checksum.
func (p *pages) stamp(trees []*tree) {
	var visit func(of *page)
	visit = func(of *page) {
		of.epoch = p.epoch
		for i := range of.below {
			if child := of.below[i].page; child != nil {
				visit(child)
				if child.changed && p.spilled[of.below[i].id] {
					p.renew(&of.below[i])
				}
				of.changed = of.changed || child.changed
			}
		}
	}
	for _, t := range trees {
		visit(t.root)
	}
}

// seal encodes a modified page, and records its checksum for the parent. Its modified children must have been sealed.
func (r *ref) seal() []byte {
	body := r.page.encode()
	r.sum = checksum(body)
	return body
}

// encodeChecksums returns what an inner page stores as its first least key.
func (p *page) encodeChecksums(generation uint64) []byte {
	b := append(make([]byte, 0, checksumsSize(len(p.below))), checksumMark...)
	b = binary.AppendUvarint(binary.AppendUvarint(b, generation), p.epoch)
	for i := range p.below {
		b = binary.BigEndian.AppendUint32(b, p.below[i].sum)
	}
	return b
}

// decodeChecksums moves the checksums, if there are any, from the first least key into the page.
func (p *page) decodeChecksums() {
	b, ok := bytes.CutPrefix(p.below[0].least, []byte(checksumMark))
	p.below[0].least = nil
	generation, n := binary.Uvarint(b)
	if !ok || n <= 0 {
		return
	}
	epoch, m := binary.Uvarint(b[n:])
	if m <= 0 || len(b) != n+m+4*len(p.below) {
		return
	}
	p.generation, p.epoch = generation, epoch
	for i := range p.below {
		p.below[i].sum = binary.BigEndian.Uint32(b[n+m+4*i:])
	}
}

// findEpoch sets the epoch from the roots of a head.
func (p *pages) findEpoch(roots []*page) {
	p.epoch = p.generation + 1
	for _, root := range roots {
		if root.generation == p.generation {
			p.epoch = root.epoch
		}
	}
	for _, root := range roots {
		root.trust(p.epoch)
	}
}

// trust discards the page's checksums unless they belong to the given epoch.
func (p *page) trust(epoch uint64) {
	if p.epoch != epoch {
		for i := range p.below {
			p.below[i].sum = 0
		}
	}
}
