package store

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestNoPacingWhenSpaceIsLow(t *testing.T) {
	p := &Pebble{opts: DefaultPebbleOptions()}
	p.space = newSpace(vfs.NewMem(), "", p.opts)
	p.waiting.Add(1)
	for free, want := range map[uint64]bool{unknownSpace: true, 300 << 20: true, 200 << 20: false} {
		p.space.free.Store(free)
		if got := p.pebbleOptions().FS.Unwrap().(*paceFS).busy(); got != want {
			t.Errorf("with %d bytes free, paced is %v, want %v", free, got, want)
		}
	}
}

// The manifest records the first and last key of every table that was ever written.
func TestManifestStaysSmall(t *testing.T) {
	opts := DefaultPebbleOptions()
	opts.FS, opts.BallastBytes, opts.MemTableBytes = vfs.NewMem(), 0, 1<<20
	p, err := OpenPebble("records", Manual(opts))
	if err != nil {
		t.Fatal(err)
	}
	for range 60 {
		err = errors.Join(err, p.db.Set(bytes.Repeat([]byte{recordSpace}, 32<<10), nil, nil), p.Compact())
	}
	err = errors.Join(err, p.Close())
	names, listErr := opts.FS.List("records")
	if err := errors.Join(err, listErr); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if info, err := opts.FS.Stat("records/" + name); err != nil {
			t.Error(err)
		} else if strings.HasPrefix(name, "MANIFEST") && info.Size() > 3<<20 {
			t.Errorf("%s has %d bytes", name, info.Size())
		}
	}
}
