package host

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// The sender retries a script that runs for long. The retry must not get a whole timeout again, or the client would
// not learn that nothing was applied.
//
// It runs in real time, because a virtual clock stops while a script computes.
func TestForwardedScriptEndsAtDeadline(t *testing.T) {
	testtier.FullOnly(t)
	const spin = "redis.call('set', KEYS[1], 1) local t = {} for i = 1, 5e4 do t[i] = 1 end for i = 1, 5e4 do t[i] = nil end while true do local n = #t end"
	for _, s := range startLimited(t, 3, 64<<20, "") {
		s.client.want("nothing was applied", "EVAL", spin, 1, "k")
		s.client.want(":0", "EXISTS", "k")
	}
}

// Commands that store far more than they send do not fill the store of a cache.
func TestCacheTakesBurstOfLargeValues(t *testing.T) {
	memnet.Bubble(t, testCacheTakesBurstOfLargeValues)
}

func testCacheTakesBurstOfLargeValues(t *testing.T) {
	c := startLimited(t, 1, 16<<20, "0=4MiB")[0].client
	const burst = 60 // nearly twice the memory of the store
	for round := range testtier.Pick(1, 3) {
		var pipeline strings.Builder
		for i := range burst {
			fmt.Fprintf(&pipeline, "SETRANGE %d.%d 500000 x\r\n", round, i)
		}
		fmt.Fprint(c.c, pipeline.String())
		for range burst {
			if got, err := c.in.ReadString('\n'); got != ":500001\r\n" {
				t.Fatalf("got %q, %v", got, err)
			}
		}
	}
}

// The store postpones background work from the first noticeable wait of a client until shortly after the last.
func TestStoreLearnsOfOverload(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		p := (&examinedRing{t: t}).start(onDisk(t), 1)
		overloaded := p.data.Pebble().Internal(contract.InModule{}).Overloaded
		before := overloaded()
		free := doortest.Occupy(p.admission)
		time.Sleep(100 * time.Millisecond)
		free()
		during := overloaded()
		time.Sleep(4 * time.Second)
		if after := overloaded(); before || !during || after {
			t.Errorf("overloaded before, during and after the waits: %v, %v, %v", before, during, after)
		}
	})
}
