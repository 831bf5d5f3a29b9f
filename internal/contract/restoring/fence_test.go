package restoring

import (
	"io"
	"testing"
)

func TestAdvance(t *testing.T) {
	checking := State{}.Next(Checking, 0)
	loading := checking.Next(Loading, 1)
	restored := loading.Next(Open, 1)
	for name, c := range map[string]struct{ now, from, to, want State }{
		"next":                  {checking, checking, loading, loading},
		"retry":                 {loading, checking, loading, loading},
		"server that is behind": {State{}, checking, loading, loading},
		"rival snapshot":        {loading, checking, checking.Next(Loading, 2), loading},
		"rival that gives up":   {loading, checking, checking.Next(Open, 0), loading},
		"late request":          {restored, checking, loading, restored},
	} {
		saved := c.now
		f := NewFence(c.now, func(s State) error { saved = s; return nil })
		if err := f.Advance(c.from, c.to); f.State() != c.want || saved != c.want || (err == nil) != (c.want == c.to) {
			t.Errorf("%s: got %v (saved: %v), %v, want %v", name, f.State(), saved, err, c.want)
		}
	}
}

func TestUnsavedStateHasNoEffect(t *testing.T) {
	f := NewFence(State{}, func(State) error { return io.ErrShortWrite })
	if err := f.Adopt(State{}.Next(Loading, 1)); err == nil || f.State() != (State{}) {
		t.Errorf("got %v, %v", f.State(), err)
	}
}
