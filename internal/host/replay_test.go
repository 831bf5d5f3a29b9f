package host

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/ring"
)

// Only one side writes after a forced election. The loss is reported while the other peer is away, and its return leaves
// nothing for an operator.
func TestHarmlessReturn(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w, one, two := &examinedRing{t: t}, newLaptop(t, "10.0.0.1").cfg, newLaptop(t, "10.0.0.2", "10.0.0.1:7400").cfg
		two.Sync = "always"
		first, second := w.start(one, 1), w.start(two, 2)
		time.Sleep(10 * time.Second)
		put(t, one.Listen, "k", "old")
		second.crash()
		time.Sleep(10 * time.Second)
		if err := first.core.Recover(t.Context(), ring.FullArc()); err != nil {
			t.Fatal(err)
		}
		put(t, one.Listen, "k", "new")
		time.Sleep(10 * time.Second)
		if len(first.losses.Open()) == 0 {
			t.Fatal("no loss is reported while the second peer is away")
		}
		second = w.start(two, 3)
		time.Sleep(30 * time.Second)
		if open := len(first.losses.Open()) + len(second.losses.Open()); open > 0 {
			t.Errorf("%d losses are still reported", open)
		}
		if s := second.replica.Keeper().Status(); s != (setaside.Status{}) {
			t.Errorf("the second peer still has records set aside: %+v", s)
		}
		wantValue(t, two.Listen, "k", "new")
	})
}
