package store_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
)

// Clients fill the disk and then delete records. The store accepts writes again without any intervention.
func TestDeletesFreeSpaceOnFullDisk(t *testing.T) {
	testtier.FullOnly(t)
	for _, size := range testtier.Pick([]int{1 << 20}, []int{100_000, 1 << 20}) {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			opts := diskOptions()
			opts.MemTableBytes, opts.ReserveBytes, opts.BallastBytes = 4<<20, 16<<20, 8<<20
			s := openPebble(t, filepath.Join(smallDisk(t, "64m"), "records"), opts)
			value, random := make([]byte, size), rand.NewChaCha8([32]byte{})
			n := 0
			for ; !errors.Is(s.Writable(), kv.ErrStoreFull); n++ {
				_, _ = random.Read(value) // never fails
				if _, err := s.Apply([]kv.Record{put(fmt.Sprint("key-", n), string(value), 1)}); err != nil && !errors.Is(err, kv.ErrStoreFull) {
					t.Fatal(err)
				}
			}
			for i := range n {
				if i%4 != 0 { // some stay
					waitFor(t, func() bool {
						_, err := s.Apply([]kv.Record{tombstone(fmt.Sprint("key-", i), 2)})
						return err == nil
					})
				}
			}
			// A compaction that is still running can make the store full again for a moment.
			waitFor(t, func() bool { return s.Writable() == nil && last(s.Apply([]kv.Record{put("again", "v", 1)})) == nil })
			if r, ok := get(t, s, "key-0"); !ok || len(r.Value) != size {
				t.Errorf("what was not deleted has %d bytes, want %d", len(r.Value), size)
			}
		})
	}
}
