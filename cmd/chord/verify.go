package main

import (
	"context"
	"errors"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// corruptCollections reads every large collection, and returns the keys of the corrupt ones. After an error, it returns
// the keys found so far, and the fraction of the ring that it has checked.
func corruptCollections(ctx context.Context, c client) (keys []string, done float64, err error) {
	pages := func(ops []node.Op) []node.Answer { return rpc.DoAll(ctx, c.Do, ops) }
	opts := rpc.ScanOptions{Only: func(key []byte) bool { return keyspace.KindOf(key) == keyspace.User }, Progress: func(part float64) { done = part }}
	err = c.Scan(ctx, ring.FullArc(), node.Cursor{}, opts, func(r node.Record) error {
		err := collection.Verify(pages, r.Key, node.Result{Found: true, Value: r.Value, Version: r.Version, Manifest: r.Manifest, Form: r.Form})
		if errors.Is(err, node.ErrCorrupt) {
			keys = append(keys, string(r.Key))
			return nil
		}
		return err
	})
	return keys, done, err
}
