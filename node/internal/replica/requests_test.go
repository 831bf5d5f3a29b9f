package replica

import (
	"testing"

	"github.com/chordkv/chord/node/kv"
)

// A request can be refused any number of times, but not while it has a version.
func TestRefuse(t *testing.T) {
	var w requests
	one, two := kv.Version{Time: 1, Origin: 7}, kv.Version{Time: 2, Origin: 7}
	want := func(when string, r kv.RequestID, want bool) {
		t.Helper()
		if got := w.Refuse(r); got != want {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	want("a new request", kv.RequestID{1}, true)
	want("one that was refused", kv.RequestID{1}, true)
	w.Add(kv.RequestID{2}, two)
	want("one with a version", kv.RequestID{2}, false)
	w.Forget(kv.RequestID{2}, one)
	want("another version has come to nothing", kv.RequestID{2}, false)
	w.Forget(kv.RequestID{2}, two)
	want("its version has come to nothing", kv.RequestID{2}, true)
}
