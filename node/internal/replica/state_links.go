package replica

import (
	"sort"
	"sync"

	"github.com/chordkv/chord/node/kv"
)

// link is an outcome and the version that its write replaced. That version is zero at the start of a key's history.
type link struct {
	kv.Outcome
	previous kv.Version
}

const (
	linkBytes  = 64
	blockLinks = 8
)

type linkBlock [blockLinks]link

// linkList holds the links of one key, sorted by version. It consists of blocks of a fixed size, so that it grows
// without copying, and so that any other list can reuse its memory.
type linkList struct {
	blocks []*linkBlock
	n      int
}

func (l *linkList) at(i int) *link { return &l.blocks[i/blockLinks][i%blockLinks] }

func (l *linkList) full() bool { return l.n == len(l.blocks)*blockLinks }

// find returns the position that the link with a version has, or would have.
func (l *linkList) find(v kv.Version) (i int, ok bool) {
	if l.n == 0 || v.Newer(l.at(l.n-1).Version) {
		return l.n, false
	}
	i = sort.Search(l.n, func(i int) bool { return !v.Newer(l.at(i).Version) })
	return i, l.at(i).Version == v
}

// insert adds a link at position i. The list must not be full.
func (l *linkList) insert(i int, k link) {
	for j := l.n; j > i; j-- {
		*l.at(j) = *l.at(j - 1)
	}
	*l.at(i) = k
	l.n++
}

// blockPool hands out the blocks of an outcomeLog, and takes them back a generation at a time.
type blockPool struct {
	mu                sync.Mutex
	young, old, spare []*linkBlock
}

// get returns a block for the younger generation. Its contents are arbitrary.
func (p *blockPool) get() (b *linkBlock) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.spare); n > 0 {
		b, p.spare = p.spare[n-1], p.spare[:n-1]
	} else {
		b = new(linkBlock)
	}
	p.young = append(p.young, b)
	return b
}

// turn starts a new generation. Nothing may refer to the blocks of the older generation any more.
func (p *blockPool) turn() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.spare[:cap(p.spare)])
	p.young, p.old, p.spare = p.spare[:0], p.young, p.old
}
