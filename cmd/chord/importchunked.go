package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

// This file keeps "chord import --strict" from replacing a value by a chunked value that lacks blocks. The blocks may
// come anywhere in the input, or be in the ring already, so the manifests are stored last. An import without --strict
// stores them at once, because their blocks may follow in another part of a split file.

// heldManifests has the manifests that wait for the end of the input, by key.
type heldManifests map[string]format.Entry

var errBlocksMissing = errlike.New(node.ErrInvalid, `the chunked value was not stored, because some of its blocks are neither in the input nor in the ring; to select keys, use "chord export --prefix"`)

func (im *importer) hold(e format.Entry) {
	im.mu.Lock()
	defer im.mu.Unlock()
	im.open[e.Number] = struct{}{}
	im.advance(e)
	e.LeftOut = nil // begin would count them again
	im.held[string(e.Key)] = e
}

// dropHeld forgets a manifest that a later entry overwrites.
func (im *importer) dropHeld(key []byte) {
	e, ok := im.held[string(key)]
	if !ok {
		return
	}
	im.mu.Lock()
	defer im.mu.Unlock()
	delete(im.open, e.Number)
	delete(im.held, string(key))
}

func (im *importer) putHeld(ctx context.Context) error {
	for _, e := range slices.SortedFunc(maps.Values(im.held), func(a, b format.Entry) int { return cmp.Compare(a.Number, b.Number) }) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if !im.begin(e) {
			return errTooManyFailures
		}
		im.finish(e, im.putIfWhole(ctx, e.Pair))
	}
	return nil
}

// putIfWhole stores a manifest if its value can be read.
func (im *importer) putIfWhole(ctx context.Context, p format.Pair) error {
	v, err := chunk.Open(im.cfg.blocks, p.Key, node.Result{Value: p.Value}, chunk.Options{Level: im.cfg.level, Patience: im.cfg.keyDeadline})
	if err == nil {
		err = v.Download(ctx, io.Discard, 0)
	}
	switch {
	case err == nil:
		return im.put(ctx, p)
	case ctx.Err() != nil:
		return errNotStarted
	case errors.Is(err, chunk.ErrReplaced), errors.Is(err, node.ErrCorrupt): // which one depends on whether the key exists
		return errBlocksMissing
	}
	return err
}
