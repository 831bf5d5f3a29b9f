package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

// This file keeps "chord import --strict" from replacing a value by a chunked value that lacks blocks. The blocks may
// come anywhere in the input, or be in the ring already, so the manifests are stored last. An import without --strict
// stores them at once, because their blocks may follow in another part of a split file.

// heldManifests has the manifests that wait for the end of the input, by key.
type heldManifests map[string]format.Entry

var errPartsMissing = errlike.New(node.ErrInvalid, `the chunked value was not stored, because parts of it are missing; if the input was filtered, export it again with "chord export --prefix"`)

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

func (im *importer) putIfWhole(ctx context.Context, p format.Pair) error {
	err := im.checkWhole(ctx, p)
	switch {
	case err == nil:
		return im.put(ctx, p)
	case ctx.Err() != nil:
		return errNotStarted
	}
	return err
}

// checkWhole reads the records of a chunked value. Without the record of its upload, "chord gc-chunks" would free the
// blocks.
func (im *importer) checkWhole(ctx context.Context, p format.Pair) error {
	// With another version than the key's, package chunk would report every failed read as ErrReplaced.
	now, err := im.do(ctx, node.Op{Kind: node.OpGet, Key: p.Key, Level: node.LevelQuorum})
	if err != nil {
		return err
	}
	v, err := chunk.Open(im.cfg.blocks, p.Key, node.Result{Value: p.Value, Version: now.Version}, chunk.Options{Level: im.cfg.level, Patience: im.cfg.keyDeadline})
	if err != nil {
		return err
	}
	recorded := false
	err = v.Records(ctx, func(key, _ []byte) error {
		recorded = recorded || bytes.HasPrefix(key, []byte(keyspace.UploadPrefix))
		return nil
	})
	if errors.Is(err, node.ErrCorrupt) || err == nil && !recorded {
		return errPartsMissing
	}
	return err
}
