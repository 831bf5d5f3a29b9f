package store_test

import (
	"errors"
	"testing"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/kv"
)

// A disk whose reserve is used up accepts a journal of deletes, and no other journal.
func TestJournalOfDeletesNeedsNoReserve(t *testing.T) {
	opts := smallOptions()
	opts.ReserveBytes = 1 << 60
	s := openPebble(t, t.TempDir(), opts)
	const deletes, puts = "\x01\x00\x00\x04{t}a\x01", "\x01\x02\x00\x04{t}a\x01\x01v"
	store := func(value string) error {
		journal := put(string(kv.JournalOf([]byte("{t}a"))), value, 1)
		journal.Flags = redo.JournalFlags
		_, err := s.Replace([]kv.Record{journal}, []kv.Version{{}})
		return err
	}
	if err := store(puts); !errors.Is(err, kv.ErrStoreFull) {
		t.Errorf("a journal with a put: got %v, want a kv.ErrStoreFull", err)
	}
	if err := store(deletes); err != nil {
		t.Errorf("a journal with a delete: %v", err)
	}
}
