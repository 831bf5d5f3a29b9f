package serve

import "testing"

// A single client must not pay for a yield, and neither must a round that is large anyway.
func TestOnlySmallRoundsExpectMore(t *testing.T) {
	var l loop
	for _, c := range []struct {
		turns int
		want  bool
	}{{1, false}, {2, true}, {1, false}, {smallRound - 1, true}, {smallRound, false}} {
		l.add(make([]*queue, c.turns), nil)
		if c.turns >= smallRound && l.expectsMore.Load() {
			t.Errorf("a round of %d turns would yield", c.turns)
		}
		r, _ := l.begin()
		l.add(nil, r)
		if got := l.expectsMore.Load(); got != c.want {
			t.Errorf("after a round of %d turns: got %v, want %v", c.turns, got, c.want)
		}
	}
}
