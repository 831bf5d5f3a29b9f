package resp

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/scriptsearch"
)

// An event loop leaves an unknown script to the connection's goroutine, which asks the other server once for a whole
// pipeline, and again for the next one.
func TestPipelineFetchesScriptOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var calls atomic.Int64
		var doors []*Door
		call := func(ctx context.Context, _ string, request *chordv1.ScriptRequest) (*chordv1.ScriptResponse, error) {
			calls.Add(1)
			return doors[1].ringScripts.Script(ctx, request)
		}
		for _, p := range startSlowRing(t, 2, roundTrip) {
			d := newDoor(t, p, Config{})
			d.ringScripts = scriptsearch.New(p.Core.Nodes()[0].Addr, d.scripts, p.Core, call)
			doors = append(doors, d)
		}
		c, pipeline := doors[0].talk(t), strings.Repeat("evalsha e0e1f9fabfc9d4800c877a703b823ac0578ff8db 1 k\r\n", 5)
		check := func(reply string, want int64) {
			t.Helper()
			if got := c.say(pipeline); strings.Count(got, reply) != 5 || calls.Load() != want {
				t.Errorf("got %s after %d calls, want %s after %d", got, calls.Load(), reply, want)
			}
		}
		check("-NOSCRIPT", 1)
		doors[1].talk(t).ask("script", "load", "return 1")
		check(":1", 2)
		check(":1", 2)
	})
}
