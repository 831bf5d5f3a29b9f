package serve

import (
	"math/rand/v2"
	"testing"

	"github.com/chordkv/chord/node/kv"
)

// A window returns the same histories as History.With, and never changes one that it has returned.
func TestHistoryWindow(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var w historyWindow
	got, want := []kv.History{""}, []kv.History{""}
	for i := range 500 {
		o := kv.Outcome{Request: kv.RequestID{byte(i)}, Version: kv.Version{Time: uint64(i)}, Existed: rng.IntN(10) > 0}
		from := len(got) - 1
		if rng.IntN(20) == 0 { // a record has been discarded
			from = rng.IntN(len(got))
		}
		got, want = append(got, w.extend(got[from], o)), append(want, want[from].With(o))
	}
	for i := range got {
		if got[i] != want[i] {
			t.Fatalf("history %d: got %x, want %x", i, got[i], want[i])
		}
	}
	if w.all.Len() == 0 {
		t.Error("no history has used the window")
	}
}
