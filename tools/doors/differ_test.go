package doors_test

import (
	"flag"
	"fmt"
	"testing"

	"github.com/chordkv/chord/tools/doors/differ"
	"github.com/chordkv/chord/tools/doors/servers"
)

var (
	firstSeed = flag.Uint64("first", 1, "first seed of the random commands")
	seeds     = flag.Uint64("seeds", 5, "number of seeds")
	commands  = flag.Int("commands", 5000, "number of commands per seed and protocol")
)

func TestSameRepliesAsRedis(t *testing.T) {
	want := redisServer(t)
	same(t, endpoint{"tcp", sharedRing(t)[0].Resp}, want, differ.RESP(2), differ.RESP(3))
}

// The reference is Valkey, because Debian's Redis is 7.0, and later releases have changed streams.
func TestSameStreamRepliesAsValkey(t *testing.T) {
	want := yardstick(t, "valkey-server", servers.Valkey)
	same(t, endpoint{"tcp", sharedRing(t)[0].Resp}, want, differ.Streams(2), differ.Streams(3))
}

func TestSameRepliesAsMemcached(t *testing.T) {
	want := memcachedServer(t)
	same(t, endpoint{"tcp", sharedRing(t)[1].Memcached}, want, differ.Memcached(), differ.Meta())
}

// same compares a frontend with the reference server, and checks that every documented difference still occurs.
func same(t *testing.T, door, yardstick endpoint, protocols ...differ.Protocol) {
	t.Run("all", func(t *testing.T) {
		for _, p := range protocols {
			for seed := range *seeds {
				compare(t, p, door, yardstick, *firstSeed+seed, *commands)
			}
		}
	})
	if *seeds < 5 {
		return // too few commands to trigger every difference
	}
	for _, p := range protocols {
		for _, d := range p.Documented {
			if !d.Seen() {
				t.Errorf("%s: this documented difference no longer occurs: %s", p.Name, d.Reason)
			}
		}
	}
}

// compare fails the test if a server's replies differ from those of the reference server.
func compare(t *testing.T, p differ.Protocol, got, want endpoint, seed uint64, commands int) {
	t.Run(fmt.Sprint(p.Name, "/", seed), func(t *testing.T) {
		t.Parallel()
		tester := differ.Tester{Protocol: p, Got: got.dial, Want: want.dial}
		found, err := tester.Run(seed, commands)
		for _, f := range found {
			t.Error(f)
		}
		if err != nil {
			t.Error("the yardstick:", err)
		}
	})
}
