package resp

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/chordkv/chord/internal/redis"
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
		d := start(t)
		ctx, cancel := context.WithCancel(t.Context())
		write, _ := d.commands["set"].ParseKey([][]byte{[]byte("l"), []byte("x")})
		j := keySteps{key: []byte("l"), steps: []*step{{do: write}, {do: func(*redis.Value, *redis.Reply) { cancel() }}, {do: write}}}
		j.run(ctx, d, new(atomic.Int64))
		if j.err != errSlow {
			t.Errorf("got %v, want %v", j.err, errSlow)
		}
		if got := d.talk(t).say("exists l\r\n"); got != ":0" {
			t.Errorf("exists: %s", got)
		}
	})
}
