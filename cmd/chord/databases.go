package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/rpc/chunk"
)

// This file is --db. Commands work with stored keys, which contain the database's prefix, and remove the prefix only
// for output.

func (a *app) addDatabaseFlag(cmd *cobra.Command) {
	usage := "Redis database `number`: 0 to 15, or 16 to 31 for the single-shard databases"
	switch cmd.Name() {
	case "export":
		usage = "export only this Redis database, by `number` (default: all databases)"
	case "import":
		usage = "store the keys in this Redis database, by `number`; the file must not name other databases"
	}
	cmd.Flags().IntVar(&a.globals.db, "db", 0, usage)
}

func checkDatabaseNumber(db int) error {
	if db < 0 || db >= keyspace.AllDatabases {
		return cli.Usagef("--db must be between 0 and %d, but is %d", keyspace.AllDatabases-1, db)
	}
	return nil
}

// storedKey returns the ring's key for a key that the user has named.
func (a *app) storedKey(key []byte) []byte { return format.StoredKey(a.globals.db, key) }

// shownKey is the inverse of storedKey.
func (a *app) shownKey(stored []byte) []byte {
	return bytes.TrimPrefix(stored, []byte(keyspace.DatabasePrefix(a.globals.db)))
}

// withDatabaseName rewrites the quoted stored key in the name of an operation as format.QuoteKey shows it.
func withDatabaseName(op string) string {
	verb, rest, _ := strings.Cut(op, `"`)
	if key, err := strconv.Unquote(`"` + rest); err == nil && keyspace.DatabaseOf([]byte(key)) > 0 {
		return verb + format.QuoteKey([]byte(key))
	}
	return op
}

// listed reports whether a listing may show a stored key that has the selected database's prefix.
func (a *app) listed(stored []byte) bool { return a.globals.db > 0 || !chunk.Internal(stored) }

// checkDatabase returns an error if the ring cannot have the selected database.
func (a *app) checkDatabase(ctx context.Context, c client) error {
	if !keyspace.SingleShard(a.globals.db) {
		return nil
	}
	hello, err := c.Hello(ctx)
	if err != nil {
		return err
	}
	return checkSingleShard(hello)
}

// relocation says in which databases and under which names an input's keys are stored. The zero value keeps them where they are.
type relocation struct {
	Into        int  `json:"db,omitempty"`           // replaces database 0, unless it is 0
	SingleShard bool `json:"single_shard,omitempty"` // databases 16 to 31 replace 0 to 15

	RenamePrefix string `json:"rename_prefix,omitempty"` // OLD=NEW
}

var errChunkedInDatabase = errors.New("chunked values can be stored only in database 0")

// apply changes the key of a pair.
func (r relocation) apply(p *format.Pair) error {
	db, key := format.SplitKey(p.Key)
	old, replacement, renames := strings.Cut(r.RenamePrefix, "=")
	if rest, ok := bytes.CutPrefix(key, []byte(old)); renames && ok && db >= 0 && len(key) > 0 {
		key = append([]byte(replacement), rest...)
		p.Key = format.StoredKey(db, key)
		if keyspace.DatabaseOf(p.Key) != db {
			return fmt.Errorf("the new name %q is reserved for internal use", key)
		}
	}
	switch {
	case r.Into == 0 && !r.SingleShard, len(key) == 0: // a prefix would hide that the key is invalid
	case db < 0 || p.Manifest:
		return errChunkedInDatabase
	case r.SingleShard && !keyspace.SingleShard(db):
		p.Key = format.StoredKey(keyspace.Databases+db, key)
	case r.SingleShard:
		return fmt.Errorf("the key %s is already in a single-shard database, where --single-shard could overwrite it", format.QuoteKey(p.Key))
	case db > 0:
		return fmt.Errorf("found the key %s, but --db requires an input that has only database 0", format.QuoteKey(p.Key))
	default:
		p.Key = format.StoredKey(r.Into, key)
	}
	return nil
}

// keysByDatabase counts keys by the number of their database.
type keysByDatabase map[int]int64

func (k keysByDatabase) add(stored []byte) {
	if db := keyspace.DatabaseOf(stored); db >= 0 {
		k[db]++
	}
}

// worthShowing returns nil if the keys are where users of this format expect them anyway.
func (k keysByDatabase) worthShowing(name format.Name) keysByDatabase {
	if _, ok := k[0]; ok && len(k) == 1 && name != format.RDB {
		return nil
	}
	return k
}

// printDatabases says where Redis clients find the keys.
func (a *app) printDatabases(k keysByDatabase) {
	for _, db := range slices.Sorted(maps.Keys(k)) {
		where := ""
		if keyspace.SingleShard(db) {
			where = fmt.Sprintf(" (single-shard; database %d on the --resp-single port)", db-keyspace.Databases)
		}
		a.Printf("  database %d: %s%s\n", db, cli.Plural(k[db], "key"), where)
	}
}
