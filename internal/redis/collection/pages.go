package collection

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Ring carries out operations on keys, each with an answer. An error that is none of the key's condition, which it has
// repeated as long as there was time, is that of the command.
type Ring func(ops []node.Op) []node.Answer

var (
	// ErrStale says that the value was not the latest any more when its pages were read. Read the key anew.
	ErrStale = errors.New("the collection has changed while it was read")
	// ErrTooMuch says that a command needs more of a collection than can be in memory for it, or changes more than can be
	// written at once.
	ErrTooMuch = errors.New("this is too much of a large collection at once")
)

// Sizes are in bytes.
type Sizes struct {
	Small int // what a collection has at most that is in one value
	Page  int // what a page has at most, unless it is for one element
	Most  int // what a value may have
	Read  int // what a command may read of pages
}

// SizesFor returns the sizes for a ring whose values have at most so many bytes.
func SizesFor(most int) Sizes {
	return Sizes{Small: min(32<<10, most), Page: min(4<<10, most/32+1), Most: most, Read: 32 << 20}
}

// pages are where the elements of a large collection are. Each has a key of its own, its place. The value of the
// collection, its head, has the roots of the trees, and the latest contents of pages that were changed a short time
// ago. A later change writes these to their places, before it puts a head without them: so a change is one write, and
// takes effect whole or not at all.
//
// A head has a generation, one more than that before it, and a place that of the head from which it was written.
// Whoever finds a place of a later generation than its head knows that this is not the latest any more. A page is
// written to its place only over what is older, so one that comes late does no harm.
type pages struct {
	ring       Ring
	sizes      Sizes
	key        []byte // of the user
	id         uint64 // of the collection: another one under the key has other places
	generation uint64

	kept     map[uint64]kept         // pages that the head has
	versions map[uint64]node.Version // of pages that were read: what was there
	made     map[uint64]bool         // pages that are new with this change
	anew     []uint64                // those that were written before its head
	gone     []uint64                // pages that are in no tree any more; later changes delete what is at their places
	older    int                     // how many of these the head has already

	bytes int // that were read
	err   error
}

// kept is the content of a page that its place may not have yet.
type kept struct {
	body    []byte
	version node.Version // what is there, as far as known; zero if nothing
}

func newPages(key []byte, ring Ring, sizes Sizes) *pages {
	return &pages{ring: ring, sizes: sizes, key: key, kept: make(map[uint64]kept), versions: make(map[uint64]node.Version), made: make(map[uint64]bool)}
}

// randomID is the source of page IDs. Tests replace it with a seeded one.
var randomID = rand.Uint64

// newID names a page that is made.
func (p *pages) newID() uint64 {
	id := randomID()
	p.made[id] = true
	return id
}

// pagePrefix begins the keys of pages. Behind it come the tag of the user's key, so that the pages are where the head
// is, the collection, and the page.
const pagePrefix = "\x00chord.page\x00"

// maxTag is how long a tag may be that stands in the keys of pages. Those with a longer one are somewhere else.
const maxTag = 512

func (p *pages) keyOf(id uint64) []byte {
	tag := ring.Tag(p.key)
	if len(tag) > maxTag {
		tag = nil
	}
	key := append(append(append(make([]byte, 0, len(pagePrefix)+len(tag)+18), pagePrefix...), '{'), tag...)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(append(key, '}'), p.id), id)
}

// fail keeps the first error. That a write of a page may have taken effect is nobody's concern: the head has not
// changed.
func (p *pages) fail(err error) {
	if errors.Is(err, node.ErrUnknown) {
		err = fmt.Errorf("%w: %v", node.ErrUnreachable, err) //nolint:errorlint // it must not be taken for an unknown outcome
	}
	p.err = cmp.Or(p.err, err)
}

// read reads pages that are not here yet. It reports false if one is missing.
func (p *pages) read(refs []*ref) bool {
	if p.err != nil {
		return false
	}
	var ops []node.Op
	var unread []*ref
	for _, r := range refs {
		if k, ok := p.kept[r.id]; ok {
			r.page = p.parse(k.body)
			continue
		}
		ops, unread = append(ops, node.Op{Kind: node.OpGet, Key: p.keyOf(r.id)}), append(unread, r)
	}
	if p.bytes > p.sizes.Read || len(ops)*p.sizes.Page > 2*p.sizes.Read {
		p.fail(ErrTooMuch)
		return false
	}
	for i, a := range p.do(ops) {
		generation, _, body, ok := decodeStored(a.Result.Value)
		switch {
		case a.Err != nil:
			p.fail(a.Err)
		case !a.Result.Found, generation > p.generation:
			p.fail(ErrStale)
		case !ok:
			p.fail(errCorrupt)
		default:
			p.versions[unread[i].id] = a.Result.Version
			unread[i].page = p.parse(body)
			p.bytes += len(body)
		}
	}
	return p.err == nil
}

func (p *pages) parse(body []byte) *page {
	page := parsePage(body)
	if page == nil {
		p.fail(errCorrupt)
	}
	return page
}

var errCorrupt = fmt.Errorf("%w: a page of a collection", node.ErrCorrupt)

// do is ring, if there is something to do.
func (p *pages) do(ops []node.Op) []node.Answer {
	if len(ops) == 0 {
		return nil
	}
	return p.ring(ops)
}

// drop notes that a page is in no tree any more.
func (p *pages) drop(id uint64) {
	if !p.made[id] {
		p.gone = append(p.gone, id)
	}
	delete(p.kept, id)
}

// encodeStored is what is stored at the place of a page that a head of this generation has.
func (p *pages) encodeStored(generation uint64, body []byte) []byte {
	value := binary.AppendUvarint(make([]byte, 0, len(body)+len(p.key)+12), generation)
	value = binary.AppendUvarint(value, uint64(len(p.key)))
	return append(append(value, p.key...), body...)
}

// decodeStored reads what place made.
func decodeStored(value []byte) (generation uint64, key, body []byte, ok bool) {
	generation, n := binary.Uvarint(value)
	if n <= 0 {
		return 0, nil, nil, false
	}
	key, body, ok = cut(value[n:])
	return generation, key, body, ok
}
