package doors_test

import (
	"testing"

	"github.com/chordkv/chord/tools/doors/differ"
)

func TestSameBitRepliesAsRedis(t *testing.T) {
	want := redisServer(t)
	same(t, endpoint{"tcp", sharedRing(t)[0].Resp}, want, differ.Bits(2, false), differ.Bits(3, true))
}
