package doors_test

import (
	"testing"

	"github.com/chordkv/chord/tools/doors/differ"
)

func TestSameHyperLogLogsAsRedis(t *testing.T) {
	want, got := redisServer(t), endpoint{"tcp", sharedRing(t)[0].Resp}
	for seed := range *seeds {
		// The commands are fewer than in other tests, because each has up to thousands of arguments.
		compare(t, differ.HyperLogLogs(2+int(seed%2), seed%2 == 1), got, want, *firstSeed+seed, *commands/5)
	}
}
