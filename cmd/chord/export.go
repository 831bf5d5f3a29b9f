package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/input/outfile"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/snapshot/lastsave"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

type exportFlags struct {
	format     string
	resume     bool
	force      bool
	checkpoint string
	prefix     string

	skipUnavailable bool
	setAside        bool
	strict          bool

	// Only for the RDB format.
	singleShard     bool
	databasesChosen bool // with --db or --single-shard
	listpacks       string
}

func newExport(a *app) *cobra.Command {
	var f exportFlags
	cmd := &cobra.Command{
		Use:        "export [FILE|-]",
		Short:      "Write every key and value to a file",
		SuggestFor: []string{"dump"},
		Long: `Write every key and value to a file or standard output, in hash order. Each key appears once. The
export is not atomic: it may or may not reflect writes made while it runs.

The format is tsv if FILE ends in .tsv, rdb if it ends in .rdb, and json otherwise. A suffix such as a
date may follow the extension. --format overrides this. "chord import" reads all three.

With --prefix, the export covers only the keys that start with that literal prefix, in one database.
It is database 0 unless --db names another.

The export fails at a key range that has no quorum. With --skip-unavailable, it continues, lists the
skipped ranges at the end, and exits with code 1. With --set-aside, it exports the records that one
server has set aside (see "chord recover") instead of the ring's keys.

A peer that works offline exports its own copy, which may be stale. With --strict, the export fails
instead.

An rdb file is for Redis 7 or later, and Valkey. It holds all types and TTLs, but no memcached flags.
It covers databases 0 to 15. With --single-shard, it covers the single-shard databases instead, under
the numbers 0 to 15. With --db, it covers one database, as database 0. If chord has to skip a key, it
says why, and the exit code is 1. FILE appears only when it is complete, and --resume is not
available. The rest of this text describes json and tsv, which have one pair per line.

The export covers all Redis databases, and "chord import" restores each key to its database. With
--db, it covers one database and omits the number, so "chord import --db" can load it into another.

The export skips any Redis collection (hash, list, set, sorted set or stream) that is corrupt or
larger than 256 MiB. At the end, chord prints the keys of the corrupt collections and the number of oversized
collections. If any collection was skipped, the exit code is 1.

Unlike tsv, json preserves TTLs, memcached flags, Redis collections and chunked values (large
values stored by "chord put --chunked"). A chunked value takes several lines: one for each block,
plus the manifest that lists the blocks. If a tsv export has to skip a collection or a chunked
value, the exit code is 1.

The output goes to FILE.part, which is renamed to FILE when it is complete. To replace an existing
FILE, add --force; the old file stays in place until the export is complete. Progress is saved to
FILE.checkpoint every second, so --resume can continue an interrupted export. If FILE is a pipe or a
device, chord writes to it directly.`,
		Example: `  chord export dump.jsonl
  chord export dump.tsv
  chord export users.jsonl --prefix users/
  chord export dump.rdb --single-shard
  chord export | gzip > dump.jsonl.gz
  chord export dump.jsonl --resume`,
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "-"
			if len(args) == 1 {
				path = args[0]
			}
			if err := f.check(path); err != nil {
				return err
			}
			if err := f.checkRDB(cmd.Flags().Changed, a.LookupEnv); err != nil {
				return err
			}
			a.globals.dbNamed = a.globals.dbNamed || f.prefix != ""
			if isStdout(path) {
				path = "-"
			}
			ctx := cmd.Context()
			if f.strict {
				ctx = forced.RequireQuorum(ctx)
			}
			if format.Name(f.format) == format.RDB {
				return a.exportRDB(ctx, path, f)
			}
			return a.export(ctx, path, f)
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&f.format, "format", string(format.Auto), "output format: auto, json, tsv or rdb")
	fl.StringVar(&f.prefix, "prefix", "", "export only the keys that start with this `text`")
	cli.CommandLineOnly(cmd, "prefix")
	fl.BoolVar(&f.resume, "resume", false, "continue an interrupted export from its checkpoint file")
	fl.BoolVar(&f.force, "force", false, "overwrite FILE")
	fl.StringVar(&f.checkpoint, "checkpoint", "", "checkpoint `file` (default FILE.checkpoint)")
	fl.BoolVar(&f.skipUnavailable, "skip-unavailable", false, "skip the key ranges that have no quorum, and list them")
	fl.BoolVar(&f.strict, "strict", false, "fail instead of exporting the copy of a peer that works offline")
	fl.BoolVar(&f.setAside, "set-aside", false, "export the records that the server at --server has set aside")
	fl.BoolVar(&f.singleShard, "single-shard", false, "for rdb: export the single-shard databases 16 to 31, as databases 0 to 15")
	fl.StringVar(&f.listpacks, "listpacks", "portable", "for rdb: the `variant` of the stream encoding: portable, old (Redis 7.0) or new (Redis 8.8, Valkey 9.1)")
	cli.CompleteWith(cmd, "format", "auto", "json", "tsv", "rdb")
	cli.CompleteWith(cmd, "listpacks", "portable", "old", "new")
	return cmd
}

func (f *exportFlags) check(path string) error {
	switch format.Name(f.format) {
	case format.JSON, format.TSV, format.RDB:
	case format.Auto:
		name, err := exportFormatOf(path)
		if err != nil {
			return err
		}
		f.format = string(name)
	default:
		return cli.Usagef(`--format must be "auto", "json", "tsv" or "rdb", but is %q`, f.format)
	}
	if path == "-" && (f.resume || f.checkpoint != "" || f.force) {
		return cli.Usagef("--resume, --checkpoint and --force require a FILE")
	}
	if f.resume && f.force {
		return cli.Usagef("--resume and --force cannot be used together")
	}
	if f.setAside && f.skipUnavailable {
		return cli.Usagef("--set-aside and --skip-unavailable cannot be used together")
	}
	f.checkpoint = cmp.Or(f.checkpoint, path+".checkpoint")
	return nil
}

// openSource returns the client from which an export reads. The client adds the key ranges that it skips to skipped.
func (a *app) openSource(ctx context.Context, f exportFlags, skipped *[]ring.Arc) (client, rpc.Hello, error) {
	if f.setAside {
		if err := a.checkNamed(); err != nil {
			return nil, rpc.Hello{}, err
		}
	}
	c, hello, err := a.openWithLimits(ctx)
	switch {
	case err != nil:
	case f.skipUnavailable:
		c = skippingClient{client: c, placement: hello.Placement, timeout: a.globals.timeout, skipped: skipped}
	case f.setAside:
		server, err := a.findAdmin(ctx)
		if err != nil {
			c.Close()
			return nil, hello, err
		}
		c = setAsideClient{client: c, app: a, server: server, timeout: a.globals.timeout, allValues: format.Name(f.format) != format.RDB}
	}
	return c, hello, err
}

func (a *app) export(ctx context.Context, path string, f exportFlags) error {
	x := &exporter{level: a.globals.level, state: exportCheckpoint{Format: format.Name(f.format), Prefix: []byte(f.prefix)}}
	c, hello, err := a.openSource(ctx, f, &x.state.Skipped.Unavailable)
	if err != nil {
		return err // before a file is made for nothing
	}
	defer c.Close()
	if aside, ok := c.(setAsideClient); ok {
		x.state.SetAside = aside.server.status.GetAddr()
	}
	if a.globals.dbNamed {
		x.state.Database = &a.globals.db
	}
	summary := a.Stderr // where it is out of the way of the data
	if path == "-" {
		x.out, x.terminal = bufio.NewWriterSize(a.Stdout, exportBuffer), a.StdoutTTY
	} else {
		if err := x.openFile(path, f, hello); err != nil {
			return err
		}
		defer x.file.Close()
		summary = a.Stdout
	}
	// A resumed export visits the key ranges after its last key again.
	x.state.Skipped.Unavailable = slices.DeleteFunc(x.state.Skipped.Unavailable, func(arc ring.Arc) bool {
		return x.state.LastKey == nil || !scanOffset(arc.Through).Less(scanOffset(hello.Placement.Of(x.state.LastKey)))
	})
	bar := a.startProgress("export", "keys", x.gauge)
	start := time.Now()
	err = x.run(ctx, a.narrowed(c, f))
	if saved := x.save(); !errors.Is(err, saved) { // the first failure to write is that of all later attempts too
		err = errors.Join(err, saved)
	}
	took := time.Since(start)
	bar.Stop()
	if err == nil {
		err = x.finish()
	}
	if err != nil {
		x.stopped(a)
		a.suggestSkipping(err, f)
		return err
	}
	a.notePattern(x.state.Prefix, x.state.Keys)
	a.noteExpiring(x.state.Format, x.expiring)
	if x.flagged > 0 && x.state.Format != format.JSON {
		a.Note("The file omits the memcached flags of %s. Use --format json to keep them.", cli.Plural(x.flagged, "key"))
	}
	if err := a.reportExport(summary, x.state.Keys, x.added, took); err != nil {
		return err
	}
	return x.incomplete()
}

// incomplete returns an error if anything was skipped. It lists every corrupt key, because the user has to replace
// them.
func (x *exporter) incomplete() error {
	s := x.state.Skipped
	var parts, hints []string
	if s.Chunked > 0 {
		parts = append(parts, cli.Plural(s.Chunked, "chunked value"))
	}
	if s.Collections > 0 {
		parts = append(parts, cli.Plural(s.Collections, "collection"))
	}
	if parts != nil {
		hints = append(hints, "Use --format json to include them.")
	}
	if s.Oversized > 0 {
		parts = append(parts, cli.Plural(s.Oversized, "collection")+" larger than 256 MiB")
	}
	for _, key := range s.CorruptChunked {
		parts = append(parts, fmt.Sprintf("the corrupt chunked value %q", key))
	}
	if len(s.Corrupt) > 0 {
		list := []byte(cli.Plural(int64(len(s.Corrupt)), "corrupt collection") + ":")
		for _, key := range s.Corrupt {
			list = fmt.Appendf(list, "\n    %q", key)
		}
		parts = append(parts, string(list))
		hints = append(hints, "All other keys were exported. See "+doctor.Docs+"operations.md#damaged-collections")
	}
	return incompleteExport(parts, hints, s.Unavailable)
}

// incompleteExport returns the error for an export that has skipped parts, or nil if there are none.
func incompleteExport(parts, hints []string, unavailable []ring.Arc) error {
	if len(unavailable) > 0 {
		parts, hints = append(parts, describeUnavailable(unavailable)), append(hints, hintSkippedRanges)
	}
	if parts == nil {
		return nil
	}
	return &cli.Failure{
		Exit: cli.ExitOther, Code: "INCOMPLETE",
		Message: "export incomplete: skipped " + strings.Join(parts, " and "), Hint: strings.Join(hints, " "),
	}
}

// reportExport prints how many keys the output has, of which this run has written added.
func (a *app) reportExport(w io.Writer, keys, added int64, took time.Duration) error {
	rate := float64(added) / max(took.Seconds(), 1e-9)
	if a.JSON() {
		if w != a.Stdout {
			return nil // standard error is for errors alone, standard output for the keys
		}
		return a.PrintJSON(map[string]any{"keys": keys, "elapsed_ns": int64(took), "keys_per_second": rate})
	}
	if !a.Quiet {
		fmt.Fprintf(w, "%s exported in %s (%s/s)\n", cli.Plural(keys, "key"), roundDuration(took), cli.GroupDigits(int64(rate)))
	}
	return nil
}

const exportBuffer = 256 << 10

// exportPage is how many keys an export lists at once. If their values are small, it also reads them in one round trip.
const exportPage = 1024

// exporter writes what a scan of the whole ring meets.
type exporter struct {
	level    node.Level
	out      *bufio.Writer
	terminal bool          // out writes to a terminal
	file     *outfile.File // nil on standard output
	to       string        // where file belongs, behind all symbolic links
	path     string        // of the checkpoint
	state    exportCheckpoint
	line     []byte
	added    int64 // keys of this run
	expiring int64 // of these, keys that expire
	flagged  int64 // of these, keys with flags
	saved    time.Time

	count atomic.Int64  // state.Keys, for the progress bar
	part  atomic.Uint64 // bits of the part of the ring that is done
}

func (x *exporter) run(ctx context.Context, c client) error {
	opts := rpc.ScanOptions{
		Page: exportPage, Concurrency: exportPage,
		Level: x.level, Progress: func(done float64) { x.part.Store(math.Float64bits(done)) },
		Only: func(key []byte) bool {
			// A collection's line includes its pages, and an import must not overwrite the time of a ring's last snapshot.
			kind := keyspace.KindOf(key)
			ofRing := string(key) == lastsave.Key || strings.HasPrefix(string(key), keyspace.RosterPrefix)
			return kind != keyspace.Page && kind != keyspace.Conflict && !ofRing && x.selects(key)
		},
	}
	return c.Scan(ctx, ring.FullArc(), node.Cursor{Key: x.state.LastKey}, opts, func(r node.Record) error {
		if x.leavesOut(&r) {
			return nil
		}
		there, err := x.complete(ctx, c, &r)
		switch skipped := &x.state.Skipped; {
		case errors.Is(err, collection.ErrTooMuch):
			skipped.Oversized++
		case errors.Is(err, node.ErrCorrupt) && r.Form == node.Plain:
			skipped.CorruptChunked = append(skipped.CorruptChunked, bytes.Clone(r.Key))
		case errors.Is(err, node.ErrCorrupt):
			skipped.Corrupt = append(skipped.Corrupt, bytes.Clone(r.Key))
		case err != nil || !there:
			return err
		default:
			return x.add(r)
		}
		x.pass(&r)
		return nil
	})
}

// selects reports whether a key belongs in the export. The blocks of chunked values belong to database 0.
func (x *exporter) selects(key []byte) bool {
	return x.state.Database == nil || max(keyspace.DatabaseOf(key), 0) == *x.state.Database
}

// startPart is the part of the ring that an earlier run has done.
func (x *exporter) startPart(rule ring.Placement) float64 {
	if x.state.LastKey == nil || rule == ring.Unplaced {
		return 0
	}
	return (ring.Arc{After: ring.FullArc().After, Through: rule.Of(x.state.LastKey)}).Share()
}

// pass notes that a key is done.
func (x *exporter) pass(r *node.Record) { x.state.LastKey = append(x.state.LastKey[:0], r.Key...) }

// leavesOut passes over what the format cannot say, and reports whether it has.
func (x *exporter) leavesOut(r *node.Record) bool {
	if x.state.Format != format.TSV || !r.Manifest && r.Form == node.Plain && keyspace.KindOf(r.Key) == keyspace.User {
		return false
	}
	switch {
	case r.Manifest:
		x.state.Skipped.Chunked++
	case r.Form != node.Plain:
		x.state.Skipped.Collections++
	}
	x.pass(r)
	return true
}

func (x *exporter) add(r node.Record) error {
	p := format.Pair{Key: r.Key, Value: r.Value, Manifest: r.Manifest, Expires: r.Expires, Flags: r.Flags, Form: r.Form}
	if x.state.Database != nil {
		_, p.Key = format.SplitKey(p.Key)
	}
	if r.Expires != 0 {
		x.expiring++
	}
	if r.Flags != 0 {
		x.flagged++
	}
	if err := x.write(p); err != nil {
		return err
	}
	x.pass(&r)
	x.state.Keys++
	x.added++
	x.count.Store(x.state.Keys)
	if x.resumable() && time.Since(x.saved) > saveEvery {
		x.saved = time.Now()
		return x.save()
	}
	return nil
}

func (x *exporter) write(p format.Pair) error {
	x.line = x.state.Format.AppendLine(x.line[:0], p)
	if x.terminal && x.state.Format == format.JSON { // TSV is always escaped
		x.line = cli.EscapeJSON(x.line)
	}
	if _, err := x.out.Write(x.line); err != nil {
		return err
	}
	x.state.Offset += int64(len(x.line))
	return nil
}

func (x *exporter) gauge() cli.Gauge {
	return cli.Gauge{Done: math.Float64frombits(x.part.Load()), Count: x.count.Load()}
}
