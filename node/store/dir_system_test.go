package store_test

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/chordkv/chord/node/store"
)

func TestSystemFilesCountAsEmpty(t *testing.T) {
	first, restored := t.TempDir(), t.TempDir()
	for _, dir := range []string{first, restored} {
		err := os.WriteFile(filepath.Join(dir, ".DS_Store"), nil, 0o600)
		for _, name := range []string{"lost+found", "System Volume Information", "$Recycle.Bin"} {
			err = errors.Join(err, os.Mkdir(filepath.Join(dir, name), 0o700))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	closeDir(t, openDir(t, first, dirOptions()))
	if err := store.Restore(t.Context(), first, restored, new(atomic.Int64)); err != nil {
		t.Error(err)
	}
}
