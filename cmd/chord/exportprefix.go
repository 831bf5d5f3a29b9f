package main

import (
	"context"
	"errors"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// prefixClient implements "chord export --prefix" by narrowing the export's scan.
type prefixClient struct {
	client
	filter census.Filter
}

func (c prefixClient) Scan(ctx context.Context, arc ring.Arc, after node.Cursor, opts rpc.ScanOptions, fn func(node.Record) error) error {
	only := opts.Only
	opts.Only = func(key []byte) bool { return c.filter.Selects(key) && only(key) }
	return c.client.Scan(census.WithFilter(ctx, c.filter), arc, after, opts, fn)
}

// narrowed returns a client that scans only the keys of --prefix, if that was given.
func (a *app) narrowed(c client, f exportFlags) client {
	if f.prefix == "" {
		return c
	}
	return prefixClient{c, a.prefixFilter(a.storedKey([]byte(f.prefix)))}
}

// complete is wholeRecord for an export. With a prefix, it also writes the blocks of a chunked value, because their keys
// do not have the prefix.
func (x *exporter) complete(ctx context.Context, c client, r *node.Record) (there bool, err error) {
	// Bound: each further iteration needs another client to replace the value.
	for {
		there, err = wholeRecord(ctx, c, r)
		if !there || len(x.state.Prefix) == 0 || !r.Manifest || r.Form != node.Plain {
			return there, err
		}
		v, err := chunk.Open(c, r.Key, resultOf(r), chunk.Options{Level: x.level})
		if err == nil {
			err = v.Records(ctx, func(key, value []byte) error { return x.write(format.Pair{Key: key, Value: value}) })
		}
		if !errors.Is(err, chunk.ErrReplaced) {
			return err == nil, err
		}
		now, err := c.Do(ctx, node.Op{Kind: node.OpGet, Key: r.Key, Level: node.LevelQuorum})
		if err != nil || !now.Found {
			return false, err
		}
		setResult(r, now)
	}
}
