package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"time"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/outfile"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// exportCheckpoint says how far an export got: FILE.part holds every key up to LastKey, in ring order, in its first
// Offset bytes.
type exportCheckpoint struct {
	Format  format.Name `json:"format"`
	Offset  int64       `json:"offset"`
	LastKey []byte      `json:"last_key"`
	Keys    int64       `json:"keys"`
	Part    bool        `json:"part"`              // false: of an earlier version, which wrote FILE itself
	Force   bool        `json:"force"`             // a FILE that is there may be replaced
	Cluster string      `json:"cluster,omitempty"` // that the keys are from; not known of an earlier version

	Database *int   `json:"db,omitempty"` // the only one to export; nil for all
	Prefix   []byte `json:"prefix,omitempty"`
	SetAside string `json:"set_aside,omitempty"` // the server whose set-aside records are exported

	Skipped exportSkipped `json:"skipped,omitzero"` // up to LastKey, so that a resumed export still reports them
}

// exportSkipped is what an export could not write.
type exportSkipped struct {
	Chunked     int64      `json:"chunked,omitempty"`     // values that TSV cannot represent
	Collections int64      `json:"collections,omitempty"` // that TSV cannot represent
	Oversized   int64      `json:"oversized,omitempty"`   // collections larger than format.MaxCollection
	Corrupt     [][]byte   `json:"corrupt,omitempty"`     // keys of collections that cannot be read
	Unavailable []ring.Arc `json:"unavailable,omitempty"` // key ranges without a quorum

	CorruptChunked [][]byte `json:"corrupt_chunked,omitempty"` // keys; only an export of a prefix verifies blocks
}

// openFile opens or makes what becomes FILE when it is whole, cut to where the checkpoint says that it is complete.
func (x *exporter) openFile(path string, f exportFlags, hello rpc.Hello) error {
	x.path, x.to = f.checkpoint, outfile.Follow(path)
	if err := x.check(f, hello); err != nil {
		return err
	}
	file, err := outfile.Resume(path)
	if errors.Is(err, fs.ErrNotExist) {
		return cli.Usagef("export: %v", err)
	}
	if err != nil {
		return fmt.Errorf("export: %w", err)
	}
	if !file.Through {
		err = x.begin(file)
	}
	if err != nil {
		file.Close()
		return fmt.Errorf("export: %w", err)
	}
	x.file, x.out, x.saved = file, bufio.NewWriterSize(file, exportBuffer), time.Now()
	x.count.Store(x.state.Keys)
	x.part.Store(math.Float64bits(x.startPart(hello.Placement)))
	return nil
}

// begin says in the checkpoint what the file is, before it changes it.
func (x *exporter) begin(file *outfile.File) error {
	x.state.Part = true
	if err := saveCheckpoint(x.path, x.state); err != nil {
		return err
	}
	if err := file.Truncate(x.state.Offset); err != nil {
		return err
	}
	_, err := file.Seek(x.state.Offset, io.SeekStart)
	return err
}

// check refuses, before anything is changed, to lose what is there, unless the flags say so.
func (x *exporter) check(f exportFlags, hello rpc.Hello) error {
	part := x.to + outfile.PartSuffix
	if f.resume {
		db, setAside := x.state.Database, x.state.SetAside
		x.state.Database, x.state.SetAside, x.state.Prefix = nil, "", nil
		if err := loadCheckpoint(x.path, &x.state); err != nil {
			return err
		}
		if string(x.state.Prefix) != f.prefix {
			return cli.Usagef("export: cannot resume, because --prefix differs from the interrupted export (according to the checkpoint file %s)", x.path).WithHint("Use the same flags, or start over with --force.")
		}
		if was := x.state.Database; db != nil && (was == nil || *was != *db) {
			return cli.Usagef("export: cannot resume, because --db differs from the interrupted export (according to the checkpoint file %s)", x.path).WithHint("Use the same flags, or start over with --force.")
		}
		if x.state.SetAside != setAside {
			return cli.Usagef("export: cannot resume, because --set-aside or its server differs from the interrupted export (according to the checkpoint file %s)", x.path).WithHint("Use the same flags, or start over with --force.")
		}
		if err := checkCluster(x.path, x.state.Cluster, hello); err != nil {
			return err
		}
		return x.checkResumed(part)
	}
	x.state.Force, x.state.Cluster = f.force, hello.Cluster.String()
	for _, name := range []string{x.to, part} {
		if !f.force && fileSize(name) >= 0 {
			return cli.Usagef("export: %s already exists", name).WithHint("Continue with --resume, overwrite it with --force, or choose another file.")
		}
	}
	return x.checkTarget()
}

// checkResumed checks that what the checkpoint speaks of is there. An earlier version has written it to FILE itself: it
// gets the name that it has now.
func (x *exporter) checkResumed(part string) error {
	written := part
	if !x.state.Part && fileSize(x.to) >= 0 {
		written = x.to
	}
	if fileSize(written) < x.state.Offset {
		return cli.Usagef("export: cannot resume, because the partial export %s is missing or truncated (according to the checkpoint file %s)", written, x.path).WithHint("Start over with --force.")
	}
	if written == part {
		return x.checkTarget()
	}
	if fileSize(part) >= 0 {
		return cli.Usagef("export: %s already exists", part).WithHint("Move or rename that file, because the resumed export must write to that path.")
	}
	return platform.Rename(written, part)
}

// checkTarget checks that FILE is not there, or may be replaced.
func (x *exporter) checkTarget() error {
	if fileSize(x.to) < 0 {
		return nil
	}
	if !x.state.Force {
		return cli.Usagef("export: %s did not exist when the export started, but exists now", x.to).WithHint("Move or rename that file, then continue with --resume.")
	}
	file, err := os.OpenFile(x.to, os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("export: %w", err)
	}
	return file.Close()
}

// fileSize returns the size of a regular file, -1 if there is none.
func fileSize(path string) int64 {
	if st, err := os.Stat(path); err == nil && st.Mode().IsRegular() {
		return st.Size()
	}
	return -1
}

// save makes durable what has been written, and says so in the checkpoint.
func (x *exporter) save() error {
	if err := x.out.Flush(); err != nil || !x.resumable() {
		return err
	}
	if err := x.file.Sync(); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	return saveCheckpoint(x.path, x.state)
}

// resumable reports whether it writes a file that a later export can go on with.
func (x *exporter) resumable() bool { return x.file != nil && !x.file.Through }

// finish gives the file its name.
func (x *exporter) finish() error {
	if !x.resumable() {
		return nil
	}
	if err := x.checkTarget(); err != nil {
		return err
	}
	if err := x.file.Commit(); err != nil {
		return fmt.Errorf("export: %w", err)
	}
	return removeCheckpoint(x.path)
}

// stopped says how to go on after a failure, or leaves nothing if nothing was done.
func (x *exporter) stopped(a *app) {
	switch {
	case !x.resumable():
	case x.state.LastKey == nil:
		x.file.Discard()
		_ = removeCheckpoint(x.path) // the failure before is what counts
	case x.state.Force:
		a.Note("The partial export is in %s, with checkpoint %s. To continue, run the same command with --resume instead of --force.", x.file.Name(), x.path)
	default:
		a.Note("The partial export is in %s, with checkpoint %s. To continue, run the same command with --resume.", x.file.Name(), x.path)
	}
}
