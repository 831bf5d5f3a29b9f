package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

// This file keeps an import from replacing a readable value with a corrupt one. The blocks of a chunked value may come
// anywhere in the input, or be in the ring already, so the manifests are checked and stored last.

// heldManifests has the manifests that wait for the end of the input, by key.
type heldManifests map[string]format.Entry

var (
	errPartsMissing = errlike.New(node.ErrInvalid, `the chunked value was not stored, because parts of it are missing; import an unfiltered "chord export --prefix", and use --rename-prefix to rename keys`)
	errPartAltered  = errlike.New(node.ErrInvalid, "this part of a chunked value was changed after its export; use --rename-prefix to rename keys")
	errOpaque       = errlike.New(node.ErrInvalid, `the key was not replaced, because the value is not a collection of the type in "form"; give its elements as a JSON array or object`)
)

// checkPart refuses a block or an upload record that would corrupt the chunked value to which it belongs in the ring.
func checkPart(p format.Pair) error {
	kind := keyspace.KindOf(p.Key)
	if kind != keyspace.Block && kind != keyspace.Upload {
		return nil
	}
	if p.Expires != 0 || p.Manifest || p.Form != node.Plain || chunk.Altered(p.Key, p.Value) {
		return errPartAltered
	}
	return nil
}

// opaque reports whether a value has the form of a collection, but not its elements. A Go program may store such a
// value on purpose, but Redis clients cannot read it.
func opaque(form node.Form, value []byte) bool {
	if form == node.Plain {
		return false
	}
	_, ok := collection.Parse(value)
	return !ok
}

func (im *importer) hold(e format.Entry) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.open[e.Number] = struct{}{}
	im.advance(e)
	e.LeftOut = nil // begin would count them again
	im.held[string(e.Key)] = e
}

// dropHeld counts a manifest that a later entry overwrites as stored.
func (im *importer) dropHeld(key []byte) {
	e, ok := im.held[string(key)]
	if !ok {
		return
	}
	im.mu.Lock()
	defer im.mu.Unlock()
	delete(im.open, e.Number)
	delete(im.held, string(key))
	im.result.Lines++
	im.acknowledge(key)
}

// putHeld stores the manifests, after all other entries.
func (im *importer) putHeld(ctx context.Context) error {
	const parallel = 4 // each transfers several blocks at once
	var puts errgroup.Group
	puts.SetLimit(parallel)
	defer puts.Wait()
	for _, e := range slices.SortedFunc(maps.Values(im.held), func(a, b format.Entry) int { return cmp.Compare(a.Number, b.Number) }) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if !im.begin(e) {
			return errTooManyFailures
		}
		puts.Go(func() error {
			if from, moved := im.origins.Moved(e.Key, e.Value); moved {
				im.finish(e, im.copyChunked(ctx, from, e.Pair))
			} else {
				im.finish(e, im.putChecked(ctx, e))
			}
			return nil
		})
	}
	return nil
}

// putChecked stores a manifest or an opaque value, unless that would corrupt the key.
func (im *importer) putChecked(ctx context.Context, e format.Entry) error {
	now, err := im.get(ctx, e.Key)
	if err != nil {
		return err
	}
	condition := node.Always
	if !now.Found {
		condition = node.IfAbsent
	}
	harmless := !now.Found || now.Manifest == e.Manifest && bytes.Equal(now.Value, e.Value)
	if !e.Manifest {
		if harmless || opaque(now.Form, now.Value) && !collection.Large(now.Value) && !collection.Large(e.Value) {
			return im.put(ctx, e.Pair, condition)
		}
		return errOpaque
	}
	switch err := im.checkWhole(ctx, e.Pair, now.Version); {
	case err == nil:
		return im.put(ctx, e.Pair, node.Always)
	case ctx.Err() != nil:
		return errNotStarted
	case !harmless || im.cfg.strict || im.cfg.renames:
		return err
	}
	// The blocks may follow in another part of a split file.
	im.bad(fmt.Errorf("%s: the chunked value %s may be unreadable until the rest of its export is imported", e.Position(), format.QuoteKey(e.Key)))
	return im.put(ctx, e.Pair, condition)
}

func (im *importer) get(ctx context.Context, key []byte) (node.Result, error) {
	return im.retry(ctx, node.Op{Kind: node.OpGet, Key: key})
}

// openChunked opens a manifest whose blocks belong to key. With another version than the key's, package chunk would
// report every failed read as ErrReplaced.
func (im *importer) openChunked(key, manifest []byte, now node.Version) (*chunk.Value, error) {
	return chunk.Open(im.cfg.blocks, key, node.Result{Value: manifest, Version: now}, im.chunkOptions())
}

func (im *importer) chunkOptions() chunk.Options {
	return chunk.Options{Level: im.cfg.level, Patience: im.cfg.keyDeadline}
}

// checkWhole reads the records of a chunked value. Without the record of its upload, "chord gc-chunks" would free the
// blocks.
func (im *importer) checkWhole(ctx context.Context, p format.Pair, now node.Version) error {
	v, err := im.openChunked(p.Key, p.Value, now)
	if err != nil {
		return err
	}
	recorded := false
	err = v.Records(ctx, func(key, _ []byte) error {
		recorded = recorded || keyspace.KindOf(key) == keyspace.Upload
		return nil
	})
	if errors.Is(err, node.ErrCorrupt) || err == nil && !recorded {
		return errPartsMissing
	}
	return err
}

// copyChunked uploads a renamed value again, because the keys of its blocks are derived from its former name.
func (im *importer) copyChunked(ctx context.Context, from []byte, p format.Pair) error {
	if im.cfg.bulk { // an upload has a random ID, so an interrupted import could not be finished
		return errBulkRename
	}
	now, err := im.get(ctx, from)
	if err != nil {
		return err
	}
	v, err := im.openChunked(from, p.Value, now.Version)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	defer r.Close()
	go func() { w.CloseWithError(v.Download(ctx, w, 0)) }()
	_, err = chunk.Upload(ctx, im.cfg.blocks, p.Key, r, v.Size, im.chunkOptions())
	if errors.Is(err, node.ErrCorrupt) {
		return errPartsMissing
	}
	return err
}
