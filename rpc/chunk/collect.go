package chunk

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// Scanner extends the client interface [Ring] with a method that scans keys. The type *rpc.Client implements Scanner.
type Scanner interface {
	Ring
	Scan(ctx context.Context, arc ring.Arc, after node.Cursor, opts rpc.ScanOptions, fn func(r node.Record) error) error
}

var _ Scanner = (*rpc.Client)(nil)

// Leftover describes garbage: stored data that no key refers to any longer. The data is either the blocks of one large
// value or the obsolete pages of one large collection. Blocks are left behind when an upload is interrupted, or when a
// client replaces a value and cannot delete all of the old blocks.
type Leftover struct {
	Key    []byte // the user's key; nil if it is no longer known
	Upload UploadID
	Blocks int64     // number of blocks or pages still stored
	Last   time.Time // time of the latest write

	id      ring.ID
	deletes []node.Op // of obsolete pages; nil for an upload
}

// uploadRef identifies an upload. The ID alone is not enough: a client that may write only some keys chooses the IDs of
// its uploads, and could reuse that of another key's value to have its blocks collected.
type uploadRef struct {
	key    ring.ID // hash of the user's key
	upload UploadID
}

// CollectOptions configures Leftovers and Collect.
type CollectOptions struct {
	// OlderThan is the minimum age at which unreferenced data counts as garbage. It protects writes that may still be
	// in progress: uploads of large values, and updates to the pages of large collections. An upload's age is the time
	// since its last write. A page that is provably obsolete, for example because a later update has replaced it, is
	// garbage at any age.
	OlderThan time.Duration
	// Progress, if not nil, is called during a scan. It receives the fraction of the ring scanned so far, and the number
	// of internal keys, such as blocks and pages, found so far.
	Progress func(done float64, keys int64)
}

// Leftovers finds garbage: blocks of large values, and pages of large collections, that no key refers to. The results
// are grouped by the upload that wrote the data. Leftovers lists every key in the ring. To learn which pages a large
// collection uses, it also reads the inner nodes of the collection's B-tree. It does not read any blocks.
//
// To decide whether an upload is in use, Leftovers reads two records. The first is the user's key, which holds the
// manifest (the block list) of the current value. The second is the key's upload record, which tracks an upload in
// progress. Leftovers reads both records from all replicas, and so fails if one of those replicas is down. If the
// manifest or the upload record is corrupt, Leftovers skips the uploads of that key. It never uses the copy of a peer
// that works offline.
func Leftovers(ctx context.Context, scanner Scanner, opts CollectOptions) ([]Leftover, error) {
	ctx = forced.RequireQuorum(ctx)
	found := make(map[uploadRef]*Leftover)
	note := func(id ring.ID, u UploadID, v node.Version) *Leftover {
		l := found[uploadRef{id, u}]
		if l == nil {
			l = &Leftover{Upload: u, id: id}
			found[uploadRef{id, u}] = l
		}
		if at := time.UnixMilli(v.Millis()); at.After(l.Last) {
			l.Last = at
		}
		return l
	}
	c := caller{ring: scanner, opts: Options{Level: node.LevelAll}.withDefaults()}
	pages := make(collection.PageSets)
	err := scan(ctx, scanner, opts, func(key []byte, version node.Version) error {
		if id, u, ok := parseBlockKey(key); ok {
			note(id, u, version).Blocks++
		} else if pages.Add(key) != nil {
			return nil
		} else if id, ok := parseUploadKey(key); ok {
			r, err := c.get(ctx, key)
			if err != nil || !r.Found {
				return err
			}
			if record, err := parseUpload(id, r.Value); err == nil { // otherwise see used
				note(id, record.upload(), r.Version)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	left, err := leftoverPages(ctx, &c, pages, time.Now().Add(-opts.OlderThan))
	if err != nil {
		return nil, err
	}
	for _, l := range found {
		if time.Since(l.Last) < opts.OlderThan {
			continue
		}
		used, err := l.used(ctx, &c)
		if err != nil {
			return nil, err
		}
		if !used {
			left = append(left, *l)
		}
	}
	slices.SortFunc(left, func(a, b Leftover) int { return strings.Compare(string(a.Upload[:]), string(b.Upload[:])) })
	return left, nil
}

// used reports whether the key's value may consist of this upload, and fills in the key. An upload record or manifest
// that cannot be parsed counts as a use, not as an error: any client that may write one key can store such a record,
// and must not be able to stop the collection of all others.
func (l *Leftover) used(ctx context.Context, c *caller) (bool, error) {
	r, err := c.get(ctx, uploadKey(l.id))
	if err != nil || !r.Found {
		return false, err // without the record there is no value: it is the last to be deleted
	}
	record, err := parseUpload(l.id, r.Value)
	if err != nil {
		return true, nil
	}
	l.Key = record.Key
	if record.upload() == l.Upload && time.UnixMilli(r.Version.Millis()).After(l.Last) {
		return true, nil // somebody goes on with it
	}
	now, err := c.get(ctx, l.Key)
	if err != nil || !now.Manifest {
		return false, err
	}
	m, err := ParseManifest(now.Value)
	return err != nil || m.Upload == l.Upload, nil
}

// Collect deletes the given leftovers and returns the number of blocks deleted. It skips any block or page that has
// come into use since [Leftovers] found it.
func Collect(ctx context.Context, scanner Scanner, leftovers []Leftover, opts CollectOptions) (blocks int64, err error) {
	ctx = forced.RequireQuorum(ctx)
	c := caller{ring: scanner, opts: Options{Level: node.LevelAll}.withDefaults()}
	unused := make(map[uploadRef]bool)
	for i := range leftovers {
		l := &leftovers[i]
		if l.deletes != nil {
			n, err := deletePages(ctx, &c, l.deletes)
			if blocks += n; err != nil {
				return blocks, err
			}
			continue
		}
		used, err := l.used(ctx, &c)
		if err != nil {
			return blocks, err
		}
		if used {
			continue
		}
		if err := c.forget(ctx, l.id, l.Upload); err != nil {
			return blocks, err
		}
		unused[uploadRef{l.id, l.Upload}] = true
	}
	if len(unused) == 0 {
		return blocks, nil
	}
	c.opts.Level = node.LevelQuorum
	var page [][]byte
	flush := func() error {
		err := c.remove(ctx, page)
		if err == nil {
			blocks += int64(len(page))
		}
		page = page[:0]
		return err
	}
	err = scan(ctx, scanner, opts, func(key []byte, _ node.Version) error {
		id, u, ok := parseBlockKey(key)
		if !ok || !unused[uploadRef{id, u}] {
			return nil
		}
		if page = append(page, slices.Clone(key)); len(page) < maxFreed {
			return nil
		}
		return flush()
	})
	err = errors.Join(err, flush())
	return blocks, err
}

func scan(ctx context.Context, ringOf Scanner, opts CollectOptions, fn func(key []byte, version node.Version) error) error {
	var keys int64
	progress := func(done float64) {
		if opts.Progress != nil {
			opts.Progress(done, keys)
		}
	}
	return ringOf.Scan(ctx, ring.FullArc(), node.Cursor{}, rpc.ScanOptions{
		Bare: true, Progress: progress, Only: Internal,
	}, func(r node.Record) error {
		keys++
		return fn(r.Key, r.Version)
	})
}
