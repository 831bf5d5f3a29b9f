package lua

import (
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// The default limits have room for a list and a map of 100,000 items each, and for two decoded copies of both.
func TestLargeMessagePack(t *testing.T) {
	testtier.FullOnly(t)
	const source = `
		local list, map = {}, {}
		for i = 1, 1e5 do list[i], map[tostring(i)] = i, i end
		local packed = cmsgpack.pack({list, map})
		return #cmsgpack.unpack(packed)[1] + cmsgpack.unpack(packed)[2]['100000']`
	if got := eval(t, New(), 2, source, nil, nil); got != ":200000\r\n" {
		t.Errorf("got %q", got)
	}
}
