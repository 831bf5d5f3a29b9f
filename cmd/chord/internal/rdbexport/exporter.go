package rdbexport

import (
	"context"
	"errors"
	"fmt"

	"github.com/chordkv/chord/cmd/chord/internal/spool"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/dump"
	"github.com/chordkv/chord/internal/redis/rdb"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// SkipError means that one key cannot be exported. The snapshot is still valid, and the export can continue.
type SkipError struct{ Reason error }

func (e *SkipError) Error() string { return e.Reason.Error() }
func (e *SkipError) Unwrap() error { return e.Reason }

var (
	errKeepsChanging = errors.New("the value changed during every attempt to read it")

	// errRestart means that the parts of a value that have been read are obsolete.
	errRestart = errors.New("the value must be read again")
)

// maxAttempts limits how often a value is read from its start.
const maxAttempts = 20

// Exporter adds keys to a snapshot. Call Close to delete its temporary file.
type Exporter struct {
	Ring      chunk.Ring
	MaxValue  int // the ring's value size limit
	Out       *rdb.Writer
	Listpacks rdb.Listpacks

	// Mixed counts the exported collections whose elements come from several versions.
	Mixed int64

	body spool.Buffer
}

// Close releases the exporter. It does not finish the snapshot.
func (x *Exporter) Close() error { return x.body.Close() }

// Add exports a scanned record under a name in a database. It reports false if the key has been deleted meanwhile, or
// if there is an error. Any error but a [*SkipError] ends the export.
func (x *Exporter) Add(ctx context.Context, r node.Record, database int, name []byte) (added bool, err error) {
	v := &value{
		key:   r.Key,
		head:  node.Result{Found: true, Value: r.Value, Version: r.Version, Expires: r.Expires, Manifest: r.Manifest, Form: r.Form},
		pages: func(ops []node.Op) []node.Answer { return rpc.DoAll(ctx, x.Ring.Do, ops) },
		sizes: collection.SizesFor(x.MaxValue),
	}
	v.sizes.Read += 4 * x.MaxValue // a portion must have room for a few elements of any size
	switch err := x.encode(ctx, v); {
	case errors.Is(err, dump.ErrForeign), errors.Is(err, errKeepsChanging), errors.Is(err, rdb.ErrNotPortable), errors.Is(err, node.ErrCorrupt):
		return false, &SkipError{err}
	case err != nil:
		return false, fmt.Errorf("export %.64q: %w", name, err)
	case !v.head.Found:
		return false, nil
	}
	k := rdb.Key{Database: database, Name: name, Type: dump.TypeOf(v.head.Form), Expires: v.head.Expires}
	if v.mixed {
		x.Mixed++
	}
	err = x.Out.Add(k, v.enc.Length(), &x.body)
	return err == nil, err
}

// encode encodes the value into x.body, and starts again if the value is replaced meanwhile.
func (x *Exporter) encode(ctx context.Context, v *value) error {
	for range maxAttempts {
		if !v.head.Found {
			return nil
		}
		x.body.Reset()
		v.enc, v.mixed = rdb.Encoder{Out: &x.body, Listpacks: x.Listpacks}, false
		var err error
		switch {
		case v.head.Manifest:
			err = v.encodeChunked(ctx, x.Ring)
		case v.head.Form == node.Plain:
			_, err = v.enc.Write(v.head.Value)
		default:
			err = v.encodeCollection()
		}
		if err != errRestart {
			return err
		}
	}
	return errKeepsChanging
}

// value is a key that is being read.
type value struct {
	key    []byte
	head   node.Result // the latest version that has been read
	pages  collection.Ring
	sizes  collection.Sizes
	losses collection.Losses

	enc   rdb.Encoder
	mixed bool // enc has elements of several versions
}

// refresh reads the key again.
func (v *value) refresh() error {
	a := v.pages([]node.Op{{Kind: node.OpGet, Key: v.key, Peek: true}})[0]
	if a.Err == nil {
		v.head = a.Result
	}
	return a.Err
}

func (v *value) encodeChunked(ctx context.Context, ring chunk.Ring) error {
	blocks, err := chunk.Open(ring, v.key, v.head, chunk.Options{})
	if err != nil {
		return err
	}
	if err := blocks.Download(ctx, &v.enc, 0); !errors.Is(err, chunk.ErrReplaced) {
		return err
	}
	if err := v.refresh(); err != nil {
		return err
	}
	return errRestart
}
