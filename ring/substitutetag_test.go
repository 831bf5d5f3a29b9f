package ring_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/ring"
)

func TestNearTag(t *testing.T) {
	keys := []string{"}", "}{", "a}b", "{" + strings.Repeat("t", 600) + "}", strings.Repeat("k", 600)}
	for i := range 20 {
		keys = append(keys, fmt.Sprintf("report%d:{}", i))
	}
	for _, key := range keys {
		other := fmt.Appendf(nil, "x{%s}y", ring.NearTag([]byte(key)))
		a, b := ring.BySlot.Of([]byte(key)), ring.BySlot.Of(other)
		if [3]byte(a[:]) != [3]byte(b[:]) || a[3]>>6 != b[3]>>6 {
			t.Errorf("%.20q is at %v, but %q is at %v", key, a, other, b)
		}
	}
}
