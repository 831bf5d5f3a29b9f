package evict

import (
	"testing"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/testutil/doortest"
)

func TestLoadSkipsOtherDatabases(t *testing.T) {
	records := doortest.NewMeteredStore()
	records.Fill(t, 1, 100)
	for _, n := range []int{loadBatch, 5 * loadBatch} {
		records.Fill(t, 16, n)
		records.Listed.Store(0)
		c := New(Rules{{DB: 1}}, nil, records, zerolog.Nop())
		c.load(t.Context())
		if loaded, listed := c.byNumber[1].records.Load(), records.Listed.Load(); loaded != 100 || listed > loadBatch+100 {
			t.Errorf("beside %d other keys: loaded %d of 100 keys, and listed %d records", n, loaded, listed)
		}
	}
}
