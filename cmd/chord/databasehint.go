package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// Clients of the --resp-single port know database 16 as database 0, so users look for their keys in the wrong database.
// A command that finds nothing therefore looks in the single-shard database too. If that fails, there is no hint.

// hintTimeout limits how long a hint can delay a result that is already known.
const hintTimeout = time.Second

// singleShardTwin returns the database that has the selected number on the --resp-single port, if a hint is useful.
func (a *app) singleShardTwin(ctx context.Context, c client) (db int, ok bool) {
	if a.Quiet || a.JSON() || keyspace.SingleShard(a.globals.db) {
		return 0, false
	}
	hello, err := c.Hello(ctx)
	return a.globals.db + keyspace.Databases, err == nil && checkSingleShard(hello) == nil
}

// singleShardKeyHint returns the hint for a stored key that was not found, or "".
func (a *app) singleShardKeyHint(ctx context.Context, c client, key []byte) string {
	ctx, cancel := context.WithTimeout(ctx, hintTimeout)
	defer cancel()
	db, ok := a.singleShardTwin(ctx, c)
	if !ok {
		return ""
	}
	r, err := c.Do(ctx, node.Op{Kind: node.OpGet, Key: format.StoredKey(db, a.shownKey(key)), Level: a.globals.level, Bare: true, Peek: true})
	if err != nil || !r.Found {
		return ""
	}
	return fmt.Sprintf("Database %d of the --resp-single port has this key. Read it with --db %d.", a.globals.db, db)
}

// noteSingleShardKeys prints the hint for an empty database, if there is one.
func (a *app) noteSingleShardKeys(ctx context.Context, c client) {
	ctx, cancel := context.WithTimeout(ctx, hintTimeout)
	defer cancel()
	db, ok := a.singleShardTwin(ctx, c)
	if !ok {
		return
	}
	filter := census.Filter{Databases: census.Database(db)}
	opts := rpc.ScanOptions{Level: a.globals.level, KeysOnly: true, Only: filter.Selects}
	err := c.Scan(census.WithFilter(ctx, filter), ring.FullArc(), node.Cursor{}, opts, func(node.Record) error { return errEnoughKeys })
	if errors.Is(err, errEnoughKeys) {
		a.Note("Database %d of the --resp-single port has keys. List them with --db %d.", a.globals.db, db)
	}
}
