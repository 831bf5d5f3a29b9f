package collection_test

import (
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
)

func TestPagePermissionsFollowRenames(t *testing.T) {
	m := newMover(t, 1)
	readable := func(permitted string) (pages int) {
		for k := range m.records {
			r, err := collection.ReadPage(m.do, []byte(k), func(key []byte) bool { return string(key) == permitted })
			if err != nil {
				t.Fatal(err)
			}
			if !r.Found {
				continue
			}
			pages++
			if named, _ := collection.UserKey(r.Value); string(named) != permitted {
				t.Errorf("a reader of %q learns the name %q", permitted, named)
			}
		}
		return pages
	}
	want := func(holder, other string) {
		t.Helper()
		const headAndMarker = 2
		if got, want := readable(holder), len(m.records)-headAndMarker; got != want || got == 0 {
			t.Errorf("a reader of %q gets %d pages, want %d", holder, got, want)
		}
		if got := readable(other); got != 0 {
			t.Errorf("a reader of %q gets %d pages of %q", other, got, holder)
		}
	}
	const renamed = "new{" + key + "}"
	want(key, renamed)
	m.open(renamed)
	m.next(&m.opened)
	want(key, renamed)
	m.next(&m.written)
	want(renamed, key)
}
