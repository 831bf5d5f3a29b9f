package dash

import (
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

func TestListSkipsOtherDatabases(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		records := doortest.NewMeteredStore()
		p := doortest.NewWithStore(t, records)
		records.Fill(t, 16, 10_000)
		records.Fill(t, 1, 2)
		got, err := list(t.Context(), p.Client, 1, []byte("key:1"), nil, 100)
		if err != nil || len(got.Keys) != 1 || !got.Done {
			t.Errorf("got %+v, %v, want one key", got, err)
		}
		if listed := records.Listed.Load(); listed > 2000 {
			t.Errorf("listed %d records, want about a page", listed)
		}
	})
}
