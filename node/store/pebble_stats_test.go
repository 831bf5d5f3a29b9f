package store_test

import (
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// A store waits between its attempts to read a table that it may not remove. Otherwise virtual time would not advance.
func TestUnreadableOnlyCopyLeavesStoreIdle(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		opts := inMemory(smallOptions())
		s := openPebble(t, "records", opts)
		apply(t, s, put("key", "value", 1))
		noError(t, s.Close())
		files := imageOf(t, opts.FS, "records")
		for name, content := range files {
			if strings.HasSuffix(name, ".sst") {
				clear(content)
			}
		}
		opts.FS = files.disk(t)
		s = openPebble(t, "records", opts)
		time.Sleep(time.Second)
		if len(s.Lost()) == 0 {
			t.Error("no key range is damaged")
		}
	})
}
