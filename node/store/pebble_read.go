package store

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/bits"

	"github.com/cockroachdb/pebble/v2"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Get implements kv.Store.
func (p *Pebble) Get(key []byte) (r kv.Record, ok bool, err error) {
	return p.GetAt(ring.Hash(key), key)
}

// Version implements kv.Store.
func (p *Pebble) Version(key []byte) (kv.Version, error) { return p.VersionAt(ring.Hash(key), key) }

// GetAt implements kv.Store.
func (p *Pebble) GetAt(at ring.ID, key []byte) (r kv.Record, ok bool, err error) {
	if err := p.usable(); err != nil {
		return kv.Record{}, false, err
	}
	at = placeOf(at, key)
	r, miss, ok := p.cachedRecord(at, key)
	if ok {
		return r, !r.Version.IsZero(), nil
	}
	diskKey := appendDiskKey(make([]byte, 0, keyOverhead+len(key)), at, key)
	lost := p.absent(at) // the record may come back, and the loss be forgotten, behind the look at it
	raw, closer, err := p.db.Get(diskKey)
	if errors.Is(err, pebble.ErrNotFound) {
		if err := cmp.Or(lost, p.absent(at)); err != nil {
			return kv.Record{}, false, storeError(fmt.Sprintf("get the record at %v", at), err)
		}
		p.offer(miss, at, key, head{}, nil)
		return kv.Record{}, false, nil
	}
	if err == nil {
		if r, err = decodeRecord(diskKey, raw); err == nil {
			p.offer(miss, at, key, headOf(&r), bodyOf(raw))
		}
		err = errors.Join(err, closer.Close())
	}
	if err != nil {
		if isCorrupt(err) {
			p.sawCorrupt(diskKey, err)
			p.exclude(damageAt(diskKey))
		}
		return kv.Record{}, false, storeError(fmt.Sprintf("get the record at %v", at), err)
	}
	return r, true, nil
}

// VersionAt implements kv.Store. If the key is not in the version index, VersionAt reads and verifies its record.
func (p *Pebble) VersionAt(at ring.ID, key []byte) (kv.Version, error) {
	if err := p.usable(); err != nil {
		return kv.Version{}, err
	}
	at = placeOf(at, key)
	v, miss, ok := p.cachedVersion(at, key)
	if ok {
		return v, nil
	}
	h, err := p.headIn(p.db, appendDiskKey(make([]byte, 0, keyOverhead+len(key)), at, key))
	if err != nil {
		return kv.Version{}, storeError(fmt.Sprintf("get the version of the record at %v", at), err)
	}
	if !h.version.IsZero() {
		p.offer(miss, at, key, h, nil)
	}
	return h.version, nil
}

// headIn returns what is under a disk key. A corrupt record counts as none, and is not in the hash tree any more.
func (p *Pebble) headIn(in getter, diskKey []byte) (h head, err error) {
	raw, closer, err := in.Get(diskKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return head{}, nil
	}
	if err == nil {
		h, err = decodeHead(diskKey, raw)
		err = errors.Join(err, closer.Close())
	}
	if isCorrupt(err) {
		p.sawCorrupt(diskKey, err)
		p.exclude(damageAt(diskKey))
		return head{}, nil
	}
	return h, err
}

// getter is a pebble.Reader or a newReader.
type getter interface {
	Get(key []byte) (value []byte, closer io.Closer, err error)
}

// newReader reads keys most of which are new. For each of those, Get of a Pebble reads a block of the last level: only
// iterators use the Bloom filters there.
type newReader struct {
	p  *Pebble
	it *pebble.Iterator // nil until the first read
}

// Get returns a value that is valid until the next one is read.
func (r *newReader) Get(key []byte) (_ []byte, _ io.Closer, err error) {
	if r.it == nil {
		// A table has a single filter, which is larger than many blocks. Filters help only while all of them stay cached.
		_, _, blocks := r.p.opts.cacheShares()
		fit := r.p.tree.root.count.Load()*filterBits/8 < blocks/2
		if r.it, err = r.p.db.NewIter(&pebble.IterOptions{UseL6Filters: fit}); err != nil {
			return nil, nil, err
		}
	}
	if r.it.SeekPrefixGE(key) {
		if value, err := r.it.ValueAndErr(); err == nil {
			return value, r, nil
		}
	}
	if r.it.Error() != nil {
		return r.p.db.Get(key) // maybe only the filter is corrupt
	}
	return nil, nil, pebble.ErrNotFound
}

// Close implements io.Closer for a value.
func (r *newReader) Close() error { return nil }

// finish releases the iterator.
func (r *newReader) finish() error {
	if r.it == nil {
		return nil
	}
	return closeWalked(r.it)
}

// damageAt is the damage of one record.
func damageAt(diskKey []byte) damage {
	return damage{from: string(diskKey), after: string(diskKey) + "\x00"}
}

// isCorrupt reports a record, or a block of a table, that fails its checksum.
func isCorrupt(err error) bool {
	return err != nil && (errors.Is(err, kv.ErrCorrupt) || pebble.IsCorruptionError(err))
}

// sawCorrupt counts a corrupt record and logs its position, because keys may be confidential. It clears the whole
// cache, because the keys in a corrupt block are unknown.
func (p *Pebble) sawCorrupt(diskKey []byte, err error) {
	p.cache.clear()
	p.corrupt.Add(1)
	p.corruptLog.Error().Stringer("place", placeIn(diskKey)).Err(err).Msg("found a corrupt record")
}

// List implements kv.Store.
func (p *Pebble) List(arc ring.Arc, from kv.Cursor, limit int) ([]kv.Entry, error) {
	var entries []kv.Entry
	if limit <= 0 {
		return nil, nil
	}
	parts, at := spansAfter(arc, from)
	for i, part := range parts {
		if i > 0 {
			at = place{id: part.first}
		}
		err := p.scan(at, part.last, func(id ring.ID, key []byte, h head) bool {
			entries = append(entries, h.entry(id, bytes.Clone(key)))
			return len(entries) < limit
		}, p.exclude)
		if err != nil {
			return nil, storeError(fmt.Sprintf("list %v", arc), err)
		}
		if len(entries) == limit {
			break
		}
	}
	if err := p.syncSeen(); err != nil {
		return nil, storeError(fmt.Sprintf("list %v", arc), err)
	}
	return entries, nil
}

// Digest implements kv.Store. It summarizes each key range by combining hashes from the hash tree. A range may cover
// only part of its first and last leaves, so Digest reads and verifies the records of those two leaves.
func (p *Pebble) Digest(arcs []ring.Arc) ([]kv.Summary, error) {
	if err := p.usable(); err != nil {
		return nil, err
	}
	edges := edgeReader{p: p}
	sums := make([]kv.Summary, len(arcs))
	var err error
	for i, arc := range arcs {
		for _, part := range spans(arc) {
			err = errors.Join(err, p.tree.root.digest(site{}, part, &sums[i], func(in span) error { return edges.add(in, &sums[i]) }))
		}
	}
	if err = errors.Join(err, edges.close(), p.syncSeen()); err != nil {
		return nil, storeError("compute the hash of a key range", err)
	}
	return sums, nil
}

// edgeReader adds up records, with one iterator for all it reads.
type edgeReader struct {
	p  *Pebble
	it *pebble.Iterator // nil until there is something to read
}

func (r *edgeReader) add(in span, sum *kv.Summary) (err error) {
	lower, upper := diskBounds(place{id: in.first}, in.last)
	if r.it == nil {
		r.it, err = r.p.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
		if err != nil {
			return err
		}
	} else {
		r.it.SetBounds(lower, upper)
	}
	return r.p.walk(r.it, lower, in.last, func(_ ring.ID, key []byte, h head) bool {
		sum.Count++
		sum.Hash += EntryHash(key, h.version)
		return true
	}, r.p.exclude)
}

func (r *edgeReader) close() error {
	if r.it == nil {
		return nil
	}
	return closeWalked(r.it)
}

// syncSeen returns when what was seen before is synced. Writes are seen before they are, and whoever hears of a record
// from Digest or List may drop his copy.
func (p *Pebble) syncSeen() error {
	for i := range p.stripes {
		if p.stripes[i].unsynced.Load() > 0 {
			return p.db.LogData(nil, pebble.Sync)
		}
	}
	return nil
}

// diskBounds returns the disk keys from a place on, up to the identifier last: the first one, and the one behind the
// last.
func diskBounds(at place, last ring.ID) (lower, upper []byte) {
	upper = []byte{recordSpace + 1}
	if next := last.Next(); !next.IsZero() {
		upper = appendDiskKey(nil, next, nil)
	}
	lower = appendDiskKey(nil, at.id, at.key)
	if at.key != nil {
		lower = append(lower, 0) // the next possible key
	}
	return lower, upper
}

// scan visits the sound records from a place on, up to the identifier last, until visit returns false, and where they
// are corrupt. Keys are only valid during the visit.
func (p *Pebble) scan(at place, last ring.ID, visit func(at ring.ID, key []byte, h head) bool, corrupt func(damage)) error {
	if err := p.usable(); err != nil {
		return err
	}
	lower, upper := diskBounds(at, last)
	it, err := p.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	return errors.Join(p.walk(it, lower, last, visit, corrupt), closeWalked(it))
}

// closeWalked closes an iterator after a walk. If that has ended in a block that cannot be read, the iterator still
// says so, which walk has reported already.
func closeWalked(it *pebble.Iterator) error {
	if err := it.Close(); !isCorrupt(err) {
		return err
	}
	return nil
}

// walk is scan with an iterator of which lower is the first key.
func (p *Pebble) walk(
	it *pebble.Iterator, lower []byte, last ring.ID, visit func(at ring.ID, key []byte, h head) bool, corrupt func(damage),
) error {
	from := bytes.Clone(lower)
	start, seen := placeIn(from), 0
	for ok := it.SeekGE(from); ; {
		for ; ok; ok = it.Next() {
			seen++
			from = append(from[:0], it.Key()...)
			h, err := iteratorHead(it)
			if isCorrupt(err) {
				p.sawCorrupt(from, err)
				corrupt(damageAt(from))
				continue
			}
			if err != nil {
				return err
			}
			if !visit(placeIn(from), userKey(from), h) {
				return nil
			}
		}
		err := it.Error()
		if !isCorrupt(err) {
			return err
		}
		p.sawCorrupt(from, err)
		at := placeIn(from)
		ok = skipCorrupt(it, at, last, max(p.gap(), log2(ring.Distance(start, at))-bits.Len(uint(seen))))
		_, after := diskBounds(place{}, last)
		if ok {
			after = it.Key()
		}
		if seen > 0 {
			from = append(from, 0) // that one could be read
		}
		corrupt(damage{string(from), string(after), true})
		if !ok {
			return nil
		}
	}
}

func iteratorHead(it *pebble.Iterator) (head, error) {
	raw, err := it.ValueAndErr()
	if err != nil {
		return head{}, err
	}
	return decodeHead(it.Key(), raw)
}

// gap returns the logarithm of the distance of two records, if they were spread over the circle.
func (p *Pebble) gap() int { return ring.Bits - bits.Len64(uint64(max(p.tree.root.count.Load(), 1))) }

// skipCorrupt moves an iterator that met a table block that cannot be read, behind the record at id, to a record close
// behind the block. It returns false if there is none up to the identifier last. Where the block ends nothing tells; so
// it tries ever farther away until a record can be read. Each attempt costs some 100 ms, as Pebble searches the block
// for a flipped bit, so the first one is about as far away as two records are apart, 2^gap.
func skipCorrupt(it *pebble.Iterator, id, last ring.ID, gap int) bool {
	for k := gap; k < ring.Bits; k++ {
		target := id.Add(ring.PowerOfTwo(k))
		if target.Less(id) || last.Less(target) {
			return false
		}
		if it.SeekGE(appendDiskKey(nil, target, nil)) {
			return true
		}
		if it.Error() == nil {
			return false
		}
	}
	return false
}

// log2 returns the number of bits that a distance takes.
func log2(distance ring.ID) int {
	for i, b := range distance {
		if b != 0 {
			return 8*(len(distance)-1-i) + bits.Len8(b)
		}
	}
	return 0
}
