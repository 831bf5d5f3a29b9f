package env

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/chordkv/chord/ring"
)

func TestPlacerAgreesWithRule(t *testing.T) {
	forms := []string{"{a}%d", "%d{a}", "{b}%d", "{{a}}%d", "{}{a}%d", "a%d", "\x00chord.block\x00{a}%d"}
	random := rand.New(rand.NewPCG(1, 1))
	var p Placer
	var key []byte // reused, as the callers' buffers are
	for i := range 5000 {
		key = fmt.Appendf(key[:0], forms[random.IntN(len(forms))], i)
		for _, rule := range []ring.Placement{ring.BySlot, ring.BySHA256} {
			if got, want := p.Of(rule, key), rule.Of(key); got != want {
				t.Fatalf("%v of %q: got %v, want %v", rule, key, got, want)
			}
		}
	}
	if p.busy.Load() == nil {
		t.Error("the placer has remembered no tag")
	}
}
