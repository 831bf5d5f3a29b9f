package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/cmd/chord/internal/bulkload"
	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/cmd/chord/internal/spool"
	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/snapshot"
	"github.com/chordkv/chord/internal/snapshot/restore"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// This file implements "chord import --bulk". The ordinary importer writes to a bulkload.Stage instead of the ring, so
// both kinds of import have the same checks and the same result. The stage becomes a snapshot, which is restored.

const hintBulkUnfinished = "The ring refuses clients until you run this import again, with the same input and flags."

var errBulkRename = errlike.New(node.ErrInvalid, "--bulk cannot store a chunked value under another key than it was exported with; omit --bulk")

func (a *app) importBulk(ctx context.Context, in *input, f importFlags) error {
	c, err := a.connectRing()
	if err != nil {
		return err
	}
	defer c.Close()
	hello, err := c.Hello(ctx)
	if err != nil {
		return err
	}
	status, err := restore.Inspect(ctx, a.restoreTarget(c))
	if err != nil {
		return explainRestore(in, err, hintBulkUnfinished)
	}
	if status.HasRecords && status.State.Stage() == restoring.Open {
		return refuseBulk(status.State)
	}
	unfinished, now := status.State.Stage() == restoring.Loading, status.Time
	if unfinished {
		now = bulkload.TimeOf(status.State.Snapshot)
	}
	a.Note("The ring will refuse clients from the end of the input until all data is stored.")

	began := time.Now()
	stage, err := bulkload.NewStage(hello, now)
	if err != nil {
		return err
	}
	defer stage.Close()
	in.limits, in.admit = limitsOf(hello), admission(ctx, c)
	result, unit, err := a.stageInput(ctx, in, f, stage)
	if err != nil {
		return err
	}
	file, err := spool.NewFile()
	if err != nil {
		return err
	}
	defer file.Close()
	id, totals, err := a.sortStage(ctx, stage, file)
	if err != nil {
		return err
	}
	if unfinished && id != status.State.Snapshot {
		return refuseBulk(status.State)
	}
	to := a.restoreTarget(c)
	to.ID, to.LargestValue = id, totals.LargestValue
	if err := a.loadSorted(ctx, to, file); err != nil {
		return explainRestore(in, err, hintBulkUnfinished)
	}
	return a.reportImport(result, unit, time.Since(began), "", true)
}

// refuseBulk returns the error for a ring that has other data than a part of this import.
func refuseBulk(state restoring.State) error {
	f := &cli.Failure{
		Exit: cli.ExitPrecondition, Code: "CONDITION",
		Message: "--bulk needs an empty ring, but this one has keys, recently deleted keys or revoked tokens",
		Hint:    "Nothing was sent. Omit --bulk, or start a new ring with empty data directories.",
	}
	switch {
	case state.Stage() == restoring.Loading:
		f.Message = "the ring holds a part of another import or of a snapshot"
		f.Hint = "Nothing was sent. Repeat the interrupted command with the same input and flags, or start a new ring with empty data directories."
	case state.Snapshot != 0:
		f.Message = "--bulk needs an empty ring, but an import or a restore into this one has already completed"
	}
	return f
}

// stageInput imports the whole input into a stage. It fails unless every entry was stored or may be left out.
func (a *app) stageInput(ctx context.Context, in *input, f importFlags, stage *bulkload.Stage) (_ importResult, unit string, _ error) {
	cfg := importConfig{
		limits: in.limits, bulk: true, keyDeadline: time.Minute, maxFailures: maxReports,
		skipBad: f.skipBad, strict: f.strict, renames: f.rename != "", sizes: stage.Sizes(), blocks: stage,
	}
	o := cfg.limits.readOptions(func(text string) { a.Note("%s%s", a.clearLine(), text) })
	o.Now = stage.Now()
	entries, err := a.openVerified(ctx, in, format.Name(f.format), o)
	if err != nil {
		return importResult{}, "", err
	}
	unit = entryUnit(entries.Format())
	im := newImporter(cfg, importCheckpoint{}, stage.Do, (&badLines{a: a, left: maxReports}).report)
	bar := a.startProgress("read", unit+"s", func() cli.Gauge { return im.gauge(in) })
	err = im.run(ctx, entries.Each)
	bar.Stop()
	result := im.counts()
	result.Grew, result.Databases = in.grown(), result.Databases.worthShowing(entries.Format())
	switch {
	case result.Failed > 0 && ctx.Err() == nil:
		err = cli.Usagef("%s has entries that cannot be stored", in.name).WithHint("Nothing was sent. Correct the errors above.")
	case err == nil && f.strict:
		err = cmp.Or(checkNothingLost(result.LeftOut), in.checkNotGrown())
	}
	return result, unit, cmp.Or(err, in.checkLastLine(entries))
}

// sortStage writes a stage to a file, as a snapshot.
func (a *app) sortStage(ctx context.Context, stage *bulkload.Stage, file io.Writer) (id uint64, _ snapshot.Totals, _ error) {
	var done atomic.Int64
	all := stage.Records()
	bar := a.startProgress("sort", "records", func() cli.Gauge {
		return cli.Gauge{Done: float64(done.Load()) / float64(max(all, 1)), Count: done.Load()}
	})
	defer bar.Stop()
	id, totals, err := stage.WriteSnapshot(ctx, file, func() { done.Add(1) })
	var conflict *bulkload.ConflictError
	if errors.As(err, &conflict) {
		return 0, totals, cli.Usagef("the key %s is repeated with a value that cannot be read", format.QuoteKey(conflict.Key)).
			WithHint("Nothing was sent. Remove that entry, or omit --bulk to import the others.")
	}
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("sort the input in a temporary file (TMPDIR selects the directory, or TMP on Windows): %w", err)
	}
	return id, totals, err
}

// loadSorted restores the file that sortStage has written.
func (a *app) loadSorted(ctx context.Context, to restore.Ring, file *spool.File) error {
	size, err := file.Seek(0, io.SeekCurrent)
	if err == nil {
		_, err = a.runRestore(ctx, "load", to, &input{from: io.NewSectionReader(file, 0, size), size: size})
	}
	return err
}

// bulkAbove is the size of a file for which an ordinary import into an empty ring mentions --bulk.
const bulkAbove = 16 << 20

// suggestBulk mentions --bulk if it would save time. A failure only means that nothing is suggested.
func (a *app) suggestBulk(ctx context.Context, in *input, c client) {
	if in.size < bulkAbove {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	isData := func(key []byte) bool { return keyspace.KindOf(key) != keyspace.Setting }
	stop := func(node.Record) error { return errors.New("the ring is not empty") }
	if c.Scan(ctx, ring.FullArc(), node.Cursor{}, rpc.ScanOptions{KeysOnly: true, Only: isData}, stop) == nil {
		a.Note("The ring has no keys. If it is new and has no clients yet, --bulk imports several times as fast.")
	}
}
