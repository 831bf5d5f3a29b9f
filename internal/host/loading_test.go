package host

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// The ready checks of Redis clients recognize a restore, and no command waits for its timeout.
func TestRestoringRingReportsLoading(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		cfg := inMemory()
		cfg.Resp = "127.0.0.1:0"
		p := runRing(t, []Config{cfg}, Options{})[0]
		c := newRedisClient(t, visit(t, p.Doors()[0]))
		enter := func(stage restoring.Stage) {
			if err := p.fence.Adopt(p.fence.State().Next(stage, 1)); err != nil {
				t.Fatal(err)
			}
		}
		enter(restoring.Loading)
		c.want("loading:1", "info")
		c.want("+OK", "select", 17)
		c.want("+OK", "client", "setname", "app")
		began := time.Now()
		for _, args := range [][]any{{"ping"}, {"get", "k"}, {"set", "k", 1}, {"keys", "*"}, {"blpop", "k", 0}, {"eval", "return 1", 1, "k"}} {
			c.want("-LOADING", args...)
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("the commands took %v", took)
		}
		enter(restoring.Open)
		c.want("loading:0", "info")
		c.want("+PONG", "ping")
		c.want(":0", "exists", "k")
	})
}
