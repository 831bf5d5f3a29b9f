package resp

import (
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// Counts are exact up to the limit, and reasonable estimates above it, however the keys are tagged.
func TestCountWithTags(t *testing.T) {
	const keys = 3000
	for name, keyOf := range map[string]func(i int) string{
		"no tags":        func(i int) string { return fmt.Sprint("job:", i) },
		"one tag":        func(i int) string { return fmt.Sprint("{default}:job:", i) },
		"small tags":     func(i int) string { return fmt.Sprintf("{%d}:%d", i/3, i) },
		"mostly one tag": func(i int) string { return fmt.Sprintf("{%d}:%d", max(i, keys-200), i) },
	} {
		t.Run(name, func(t *testing.T) {
			if name != "mostly one tag" {
				testtier.FullOnly(t)
			}
			inBubble(t, func(t *testing.T) {
				d, mset := start(t), []string{"mset"}
				for i := range keys {
					mset = append(mset, keyOf(i), "v")
				}
				d.talk(t).ask(mset...)
				for limit, tolerance := range map[int]int64{keys: 0, maxSampled: keys / 4} {
					all, err := d.count(t.Context(), limit, func([]byte) bool { return true })
					if got := all[0].Keys; err != nil || got < keys-tolerance || got > keys+tolerance {
						t.Errorf("limit %d: got %d, %v, want %d ± %d", limit, got, err, keys, tolerance)
					}
				}
			})
		})
	}
}

// An estimate includes a large tag wherever that is in the ring, and does not take the pages of a collection for keys.
func TestCountWithLargeTags(t *testing.T) {
	testtier.FullOnly(t)
	inBubble(t, func(t *testing.T) {
		var d *Door
		for _, p := range startRing(t, 2) {
			d = newDoor(t, p, Config{})
			d.collections.Small, d.collections.Page, d.collections.Most = 300, 128, 8192
		}
		c, mset := d.talk(t), []string{"mset"}
		for i := range 2000 {
			mset = append(mset, fmt.Sprint("plain:", i), "v")
		}
		// The samples are at the start of each part of the ring, and these tags are near the end of one.
		for tag, found := 0, 0; found < 2; tag++ {
			if ring.Slot(fmt.Append(nil, tag))%(ring.Slots/parts) > ring.Slots/parts*9/10 {
				for i := range 1500 {
					mset = append(mset, fmt.Sprintf("{%d}:%d", tag, i), "v")
				}
				found++
			}
		}
		c.ask(mset...)
		c.pushMany("list")
		const keys = 5001
		all, err := d.count(t.Context(), 500, func(key []byte) bool { return door.DatabaseOf(key) == 0 })
		if got := all[0].Keys; err != nil || got < keys*85/100 || got > keys*115/100 {
			t.Errorf("got %d, %v, want %d ± 15%%", got, err, keys)
		}
	})
}
