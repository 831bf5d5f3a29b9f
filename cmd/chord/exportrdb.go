package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/cmd/chord/internal/rdbexport"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/input/outfile"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/redis/rdb"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// This file is "chord export" for the RDB format, which Redis and Valkey load.

// listpackVariants are the values of --listpacks.
var listpackVariants = map[string]rdb.Listpacks{"portable": rdb.PortableListpacks, "old": rdb.OldListpacks, "new": rdb.NewListpacks}

// checkRDB checks the flags that depend on whether the format is RDB.
func (f *exportFlags) checkRDB(changed func(flag string) bool, lookupEnv func(string) (string, bool)) error {
	// A variable such as CHORD_SINGLE_SHARD may be meant for "chord import", so it is never a conflict.
	given := func(flag string) bool {
		value, _ := lookupEnv(cli.EnvName(program, flag))
		return changed(flag) && value == ""
	}
	_, known := listpackVariants[f.listpacks]
	switch isRDB := format.Name(f.format) == format.RDB; {
	case !isRDB && (given("single-shard") || given("listpacks")):
		return cli.Usagef("--single-shard and --listpacks require the rdb format")
	case isRDB && (f.resume || given("checkpoint")):
		return cli.Usagef("--resume and --checkpoint cannot be used with the rdb format")
	case given("single-shard") && changed("db"):
		return cli.Usagef("--single-shard and --db cannot be used together")
	case isRDB && f.singleShard && f.prefix != "" && !changed("db"):
		return cli.Usagef("--prefix covers one database, so it needs --db instead of --single-shard")
	case !known:
		return cli.Usagef(`--listpacks must be "portable", "old" or "new", but is %q`, f.listpacks)
	}
	f.databasesChosen = changed("single-shard") || changed("db")
	return nil
}

func (a *app) exportRDB(ctx context.Context, path string, f exportFlags) error {
	if path == "-" && a.StdoutTTY {
		return cli.Usagef("export: the rdb format is binary, so it cannot be written to a terminal").WithHint("Name a file: chord export dump.rdb")
	}
	if err := checkAbsent(path, f.force); err != nil {
		return err
	}
	x := &rdbExport{level: a.globals.level, databases: keyspace.Databases, reportOthers: !f.databasesChosen}
	c, hello, err := a.openSource(ctx, f, &x.unavailable)
	if err != nil {
		return err
	}
	defer c.Close()
	c = a.narrowed(c, f)
	x.values = rdbexport.Exporter{Ring: c, MaxValue: hello.MaxValueBytes, Listpacks: listpackVariants[f.listpacks]}
	defer x.values.Close()
	if a.globals.dbNamed {
		x.first, x.databases = a.globals.db, 1
	} else if f.singleShard {
		x.first = keyspace.Databases
	}

	bar, start, summary := a.startProgress("export", "keys", x.gauge), time.Now(), a.Stdout
	if path == "-" {
		summary, err = a.Stderr, x.write(ctx, c, a.Stdout)
	} else {
		err = x.writeFile(ctx, c, path, f.force)
	}
	bar.Stop()
	if err != nil {
		a.suggestSkipping(err, f)
		return err
	}
	x.noteLosses(a)
	a.notePattern([]byte(f.prefix), x.keys.Load()+x.skipped)
	if err := a.reportExport(summary, x.keys.Load(), x.keys.Load(), time.Since(start)); err != nil {
		return err
	}
	return x.incomplete()
}

// checkAbsent refuses to replace a file without --force.
func checkAbsent(path string, force bool) error {
	if path != "-" && !force && fileSize(path) >= 0 {
		return cli.Usagef("export: %s already exists", path).WithHint("Overwrite it with --force, or choose another file.")
	}
	return nil
}

// rdbExport writes a range of databases to a snapshot, in which their numbers start at 0.
type rdbExport struct {
	level            node.Level
	first, databases int
	reportOthers     bool // the user has not chosen the databases, so the keys of others count as skipped
	values           rdbexport.Exporter

	others  int64    // keys in other databases
	flagged int64    // exported keys that have memcached flags
	skipped int64    // keys that cannot be exported
	reasons []string // for the first of those
	hints   []string

	unavailable []ring.Arc // the key ranges that were skipped

	keys atomic.Int64  // that have been exported
	part atomic.Uint64 // the bits of the fraction of the ring that has been scanned
}

// writeFile gives the file its name only when the snapshot is complete.
func (x *rdbExport) writeFile(ctx context.Context, c client, path string, force bool) error {
	file, err := outfile.Create(path)
	if errors.Is(err, fs.ErrNotExist) {
		return cli.Usagef("export: %v", err)
	} else if err != nil {
		return fmt.Errorf("export: %w", err)
	}
	defer file.Discard()
	if err := x.write(ctx, c, file); err != nil {
		return err
	}
	if err := checkAbsent(path, force || file.Through); err != nil { // a server may have saved it meanwhile
		return err
	}
	return file.Commit()
}

func (x *rdbExport) write(ctx context.Context, c client, w io.Writer) (err error) {
	out := bufio.NewWriterSize(w, exportBuffer)
	if x.values.Out, err = rdb.NewWriter(out); err != nil {
		return err
	}
	opts := rpc.ScanOptions{
		Level: x.level, Progress: func(done float64) { x.part.Store(math.Float64bits(done)) },
		Only: func(key []byte) bool {
			db := keyspace.DatabaseOf(key) // negative for pages, blocks and other internal keys
			return x.covers(db) || x.reportOthers && db >= 0
		},
	}
	if err := c.Scan(ctx, ring.FullArc(), node.Cursor{}, opts, func(r node.Record) error { return x.add(ctx, r) }); err != nil {
		return err
	}
	if err := x.values.Out.Finish(); err != nil {
		return err
	}
	return out.Flush()
}

func (x *rdbExport) covers(db int) bool { return db >= x.first && db < x.first+x.databases }

func (x *rdbExport) add(ctx context.Context, r node.Record) error {
	db, name := format.SplitKey(r.Key)
	if !x.covers(db) {
		x.others++
		return nil
	}
	added, err := x.values.Add(ctx, r, db-x.first, name)
	if skip, ok := errors.AsType[*rdbexport.SkipError](err); ok {
		x.skip(r.Key, skip)
		return nil
	}
	if added {
		x.keys.Add(1)
	}
	if added && r.Flags != 0 {
		x.flagged++
	}
	return err
}

// maxNamedSkips limits the keys that the error of an incomplete export lists.
const maxNamedSkips = 1000

func (x *rdbExport) skip(key []byte, reason error) {
	if x.skipped++; x.skipped <= maxNamedSkips {
		x.reasons = append(x.reasons, fmt.Sprintf("\n    %s: %v", format.QuoteKey(key), reason))
	}
	const chooseListpacks = "Use --listpacks old for Redis 7.0, or --listpacks new for Redis 8.8 and Valkey 9.1."
	if errors.Is(reason, rdb.ErrNotPortable) && !slices.Contains(x.hints, chooseListpacks) {
		x.hints = append(x.hints, chooseListpacks)
	}
}

func (x *rdbExport) gauge() cli.Gauge {
	return cli.Gauge{Done: math.Float64frombits(x.part.Load()), Count: x.keys.Load()}
}

func (x *rdbExport) noteLosses(a *app) {
	if x.flagged > 0 {
		a.Note("The file omits the memcached flags of %s. Use --format json to keep them.", cli.Plural(x.flagged, "key"))
	}
	if x.values.Mixed > 0 {
		a.Note("The file mixes several versions of %s that changed during the export. For an exact copy, stop all writers.", cli.Plural(x.values.Mixed, "large collection"))
	}
}

// incomplete returns an error if the snapshot lacks keys that the user has not excluded.
func (x *rdbExport) incomplete() error {
	var parts, hints []string
	if x.reportOthers && x.others > 0 {
		parts = append(parts, cli.Plural(x.others, "key")+" in single-shard databases")
		hints = append(hints, "Redis has only 16 databases. Export those keys to another file with --single-shard, or exclude them with --single-shard=false.")
	}
	if x.skipped > 0 {
		parts = append(parts, cli.Plural(x.skipped, "value")+":"+strings.Join(x.reasons, ""))
		hints = append(append(hints, x.hints...), "All other keys were exported. See "+doctor.Docs+"import-export.md#exporting-to-redis")
	}
	return incompleteExport(parts, hints, x.unavailable)
}
