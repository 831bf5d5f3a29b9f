package selfcheck

import (
	"testing"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

func TestCheckerForgetsDepartedServers(t *testing.T) {
	c := NewChecker(t.TempDir(), func() int { return 3 }, 0)
	c.Tell(&chordv1.TellRequest{Process: 1, Checker: c.number, Lots: []*chordv1.Lot{{Since: 1, Until: 2}}})
	heard := c.heard[1]
	for i, want := range []int{3, 3, 0} {
		c.judge(heard.Add(time.Duration(i) * silentFor))
		if got := len(c.heard) + len(c.tellers) + len(c.told); got != want {
			t.Errorf("after %d periods: got %d entries, want %d", i, got, want)
		}
	}
}

func TestTellerForgetsDepartedServers(t *testing.T) {
	teller := NewTeller(Options{Newest: func() uint64 { return 0 }})
	teller.listener("departed")
	teller.listener("slow").telling = true
	teller.messages()
	if teller.checkers["departed"] != nil || teller.checkers["slow"] == nil {
		t.Errorf("got %v, want only the checker whose response is outstanding", teller.checkers)
	}
}
