package watch

import (
	"testing"

	"github.com/chordkv/chord/node/kv"
)

// A watch that is blocked by its client does not keep a large value in memory. It reads the key instead.
func TestBlockedWatchKeepsNoLargeValue(t *testing.T) {
	for _, test := range []struct {
		size           int
		sleeping, kept bool
	}{{maxKeptValue, false, true}, {maxKeptValue + 1, true, true}, {maxKeptValue + 1, false, false}} {
		all := &Watches{ByKey: make(map[string][]*Watch)}
		w := all.Add("k")
		if test.sleeping {
			w.Sleep(func() {})
		}
		r := kv.Record{Key: []byte("k"), Value: make([]byte, test.size), Version: kv.Version{Time: 1}}
		writes := all.BeginWrites(1, func(int) []byte { return r.Key })
		all.Stir(1, func(int) kv.Entry { return kv.Entry{Key: r.Key, Version: r.Version} })
		writes.Acknowledge(&r)
		writes.End()
		if got, ok := w.Acknowledged(); ok != test.kept || (got.Value != nil) != test.kept {
			t.Errorf("%+v: the watch has %d bytes, and reports %v", test, len(got.Value), ok)
		}
	}
}
