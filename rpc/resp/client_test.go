package resp

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// useRecorder is a ring that notes whether an operation would count as a use of its key.
type useRecorder struct {
	door.Ring
	used atomic.Bool
}

func (r *useRecorder) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if !op.Peek && !op.Bare {
		r.used.Store(true)
	}
	return r.Ring.Do(ctx, op)
}

func TestNoTouch(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		r := &useRecorder{Ring: p}
		c := newDoor(t, p, Config{Keys: localKeys(r)}).talk(t)
		const on = "client no-touch on"
		for _, mode := range []string{on, "client no-touch off", on, "reset"} {
			c.say(mode + "\r\n")
			for _, read := range []string{"get k", "hgetall k", "mget a b", "sunion a b", "touch k"} {
				c.say(read + "\r\n")
				got, want := r.used.Swap(false), mode != on || read == "touch k"
				if got != want {
					t.Errorf("%s, %s: counts as use: got %v, want %v", mode, read, got, want)
				}
			}
		}
	})
}
