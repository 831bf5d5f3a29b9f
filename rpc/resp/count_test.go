package resp

import (
	"fmt"
	"testing"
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
			inBubble(t, func(t *testing.T) {
				d, mset := start(t), []string{"mset"}
				for i := range keys {
					mset = append(mset, keyOf(i), "v")
				}
				d.talk(t).ask(mset...)
				for limit, tolerance := range map[int]int64{keys: 0, maxSampled: keys / 4} {
					all, err := d.count(t.Context(), limit, func([]byte) bool { return true })
					if got := all[0].keys; err != nil || got < keys-tolerance || got > keys+tolerance {
						t.Errorf("limit %d: got %d, %v, want %d ± %d", limit, got, err, keys, tolerance)
					}
				}
			})
		})
	}
}
