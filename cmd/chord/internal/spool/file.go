package spool

import (
	"fmt"
	"os"

	"github.com/chordkv/chord/internal/base/platform"
)

// File is a temporary file.
type File struct {
	*os.File
	unlinked bool
}

// NewFile creates a file in the system's temporary directory.
func NewFile() (*File, error) {
	f, err := platform.CreateTemp(os.TempDir(), "chord-spool-")
	if err != nil {
		return nil, fmt.Errorf("cannot create a temporary file (TMPDIR selects the directory, or TMP on Windows): %w", err)
	}
	// Unlinking now leaves nothing behind after a kill. Windows cannot unlink an open file.
	return &File{f, os.Remove(f.Name()) == nil}, nil
}

// Close deletes the file.
func (f *File) Close() error {
	if err := f.File.Close(); err != nil || f.unlinked {
		return err
	}
	return os.Remove(f.Name())
}
