package resp

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// List commands on two keys, in MULTI and in scripts.
func TestLists(t *testing.T) {
	for name, lines := range map[string][][2]string{
		"two keys": {
			{"rpush a 1", ":1"},
			{"lmove a b left right", "-" + string(redis.ErrCrossSlot)},
			{"rpoplpush a b", "-" + string(redis.ErrCrossSlot)},
			{"lmove a b left up", "-ERR syntax error"},
			{"lrange a 0 -1", "*1 $1 1"},
			{"command getkeys lmove a b left right", "*2 $1 a $1 b"},
		},
		"MULTI": {
			{"multi", "+OK"},
			{"rpush l a b c", "+QUEUED"},
			{"lpop l", "+QUEUED"},
			{"get l", "+QUEUED"},
			{"lmove l l right left", "+QUEUED"},
			{"lrange l 0 -1", "+QUEUED"},
			{"exec", "*5 :3 $1 a " + wrongType + " $1 c *2 $1 c $1 b"},
		},
		"a script": {
			{`eval "redis.call('rpush', KEYS[1], 'a', 'b') return redis.call('lrange', KEYS[1], 0, -1)" 1 l`, "*2 $1 a $1 b"},
			{`eval "return redis.call('lpop', KEYS[1])" 1 l`, "$1 a"},
			{`eval_ro "return redis.call('lindex', KEYS[1], 0)" 1 l`, "$1 b"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) { start(t).talk(t).steps(lines...) })
		})
	}
}

// Changes that have used up their time are not made, and are not said to be the ring's fault.
func TestSlowChanges(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		d := newDoor(t, p, Config{})
		run := d.Runner(nil)
		p.Core.SetRunner(func(tag node.Tag, programs [][]byte) (node.Batch, error) {
			return run(&hasty{Tag: tag}, programs)
		}, nil)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		var r door.Run
		d.direct(t).s.Serve(ctx, []byte(strings.Repeat("rpush l x\r\n", 10)), &r)
		if want := strings.Repeat("-"+string(errSlow)+"\r\n", 10); string(r.Out) != want {
			t.Errorf("got %q, want %q", r.Out, want)
		}
		d.talk(t).want(":0", "exists", "l")
	})
}

// hasty is a tag whose clock advances by a second whenever it is read.
type hasty struct {
	node.Tag
	ahead time.Duration
}

func (h *hasty) Now() time.Time {
	h.ahead += time.Second
	return h.Tag.Now().Add(h.ahead)
}
