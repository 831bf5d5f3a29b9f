package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync/atomic"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
)

// input is the file of an import, or standard input.
type input struct {
	name   string
	from   io.Reader
	file   io.ReadSeeker // nil if it cannot be read twice
	extent *format.File  // the same as file, unless that is a copy of a pipe
	print  fingerprint
	close  func() error
	done   atomic.Int64 // bytes read since the beginning
	size   int64        // 0 if unknown

	ctx        context.Context // ends reading; may be nil
	relocation relocation
	strict     bool                     // refuse input that may be incomplete
	admit      func(format.Entry) error // fails if the ring must not receive an entry; may be nil
	limits     limits                   // beyond which a snapshot's keys are left out
	survey     *format.Survey           // of a snapshot, once it is verified
}

func (a *app) openInput(path string) (*input, error) {
	if path == "-" {
		return &input{from: a.stdin, name: "standard input", print: fingerprint{Size: -1}, close: func() error { return nil }}, nil
	}
	if log, err := format.OpenAppendOnly(path); err != nil {
		return nil, err
	} else if log != nil {
		return newInput(path, log)
	}
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, cli.Usagef("import: %v", err)
	}
	if err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}
	st, err := f.Stat()
	if err == nil && st.IsDir() {
		err = cli.Usagef("import: %s is a directory", path).WithHint("Name a file, such as dump.rdb, or the appendonlydir directory of Redis.")
	}
	if err == nil && !st.Mode().IsRegular() {
		return &input{from: f, name: path, print: fingerprint{Size: -1}, close: f.Close}, nil
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	extent, err := format.NewFile(f)
	if err != nil {
		return nil, fmt.Errorf("import: %w", err)
	}
	return newInput(path, extent)
}

// newInput returns an input that can be read several times.
func newInput(path string, f *format.File) (_ *input, err error) {
	in := &input{from: f, file: f, extent: f, name: path, close: f.Close}
	if in.print, err = takeFingerprint(f); err != nil {
		f.Close()
		return nil, in.explain(err)
	}
	in.size = in.print.Size
	return in, nil
}

// Read implements io.Reader.
func (in *input) Read(p []byte) (int, error) {
	if in.ctx != nil && in.ctx.Err() != nil {
		return 0, context.Cause(in.ctx)
	}
	n, err := in.from.Read(p)
	in.done.Add(int64(n))
	return n, err
}

// inputEntries are the entries of an input, with errors that name the input.
type inputEntries struct {
	*format.Reader
	in        *input
	warn      func(string) // may be nil
	oversized int          // keys that were left out for their size
}

// open rewinds the input if it is a file, and detects its format.
func (in *input) open(name format.Name, o format.Options) (inputEntries, error) {
	if in.file != nil {
		if _, err := in.file.Seek(0, io.SeekStart); err != nil {
			return inputEntries{}, err
		}
		in.done.Store(0)
	}
	o.Stream, o.Survey, o.File, o.Name = in.file == nil, in.survey, in.extent, in.name
	r, err := format.Open(in, name, o)
	if err != nil {
		return inputEntries{}, in.explain(err)
	}
	return inputEntries{Reader: r, in: in, warn: o.Warn}, nil
}

// Each calls emit for every entry. An error from emit is returned unchanged.
func (e inputEntries) Each(emit func(format.Entry) error) error {
	var stopped error
	err := e.Reader.Each(func(entry format.Entry) error {
		if stopped = e.adapt(&entry); stopped == nil {
			stopped = emit(entry)
		}
		return stopped
	})
	switch {
	case stopped != nil:
		return stopped
	case err != nil:
		return e.in.explain(err)
	case e.in.strict && e.in.done.Load() == 0:
		return strictFailure(e.in.name+" is empty", "Check the program that has written it. If there is nothing to import, omit --strict.")
	}
	return nil
}

// adapt prepares an entry for the ring. An error ends the input.
func (e *inputEntries) adapt(entry *format.Entry) error {
	if e.in.strict && e.Format() == format.TSV && entry.Unterminated && entry.Err == nil && !entry.Skip {
		entry.Err = errUnterminated
	}
	if entry.Err == nil && !entry.Skip {
		entry.Err = e.in.relocation.apply(&entry.Pair)
	}
	if e.Format() == format.RDB {
		e.skipOversized(entry)
	}
	if entry.Err != nil || entry.Skip || e.in.admit == nil {
		return nil
	}
	return e.in.admit(*entry)
}

// explain makes a mistake in the file out of everything that stops its reading, but for what the system reports.
func (in *input) explain(err error) error {
	var system *fs.PathError
	if errors.As(err, &system) || in.ctx != nil && in.ctx.Err() != nil {
		return err
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return cli.Usagef("%s is truncated", in.name)
	}
	if f := cli.AsFailure(err); f != nil {
		f.Message = in.name + ": " + f.Message
		return f
	}
	return cli.Usagef("%s: %v", in.name, err)
}

// part is how much of the input has been read; -1 if its size is unknown.
func (in *input) part() float64 {
	if in.size <= 0 {
		return -1
	}
	return float64(in.done.Load()) / float64(in.size)
}
