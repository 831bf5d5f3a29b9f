package selfcheck

import (
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// A checker must rely on tombstones for exactly as long as owners keep those of the traced keys. A longer time would
// report deleted keys as lost, and a shorter time would miss lost keys.
func TestCheckerReliesOnRetainedTombstones(t *testing.T) {
	var sampled, other ring.ID
	other[4] = 0xff
	for name, c := range map[string]struct {
		change func(s *Setup)
		want   time.Duration
	}{
		"default":          {func(*Setup) {}, time.Hour},
		"tracing is off":   {func(s *Setup) { s.Unsynced = true }, time.Hour},
		"explicit":         {func(s *Setup) { s.Config.TombstoneGrace = 10 * time.Minute }, 10 * time.Minute},
		"explicit default": {func(s *Setup) { s.Config.FixedTombstoneGrace = true }, 5 * time.Minute},
		"all keys":         {func(s *Setup) { s.All = true }, 5 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			s := Setup{Config: node.DefaultConfig(), Dir: t.TempDir()}
			c.change(&s)
			check := New(s)
			events := node.Events{Retain: func(ring.ID) time.Duration { return 0 }}
			check.Watch(&events)
			if kept := max(s.Config.TombstoneGrace, events.Retain(sampled)); kept != c.want || check.remember != c.want {
				t.Errorf("owners keep tombstones for %v and the checker relies on %v, want %v", kept, check.remember, c.want)
			}
			if got := events.Retain(other); got != 0 {
				t.Errorf("a key that is not sampled is retained for %v", got)
			}
		})
	}
}
