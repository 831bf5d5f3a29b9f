package program

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/redis/quota"
)

// The owner can end a turn at once if the runner does not need its outcome.
func TestDoneOnlyWhenNeeded(t *testing.T) {
	o := newOwner(t, Config{Memory: quota.NewPool(16 << 20), Logs: always})
	long := strings.Repeat("x", 10<<10)
	for _, c := range []struct {
		line  string
		needs bool
	}{
		{"hset small field value", false},
		{"set string " + long, false},
		{"mget" + strings.Repeat(" string", 10), true}, // its reply draws on the pool
		{"rpush large " + long + " " + long, true},
		{"llen large", true}, // the collection may go to the cache
		{"del large", true},
		{"del small", false},
	} {
		b, err := o.Run(o, encodeAll([]Program{lines(c.line)}))
		if err != nil || b.Done != nil != c.needs {
			t.Errorf("%.20s: has Done: %v, error: %v", c.line, b.Done != nil, err)
		}
		o.commit(b)
	}
}

// A batch without Done is reused before its commit, which must not change its replies or its writes.
func TestResultOutlivesBatch(t *testing.T) {
	o := newOwner(t, Config{})
	first, err := o.Run(o, encodeAll([]Program{steps(eval("redis.call('hset', KEYS[1], 'f', ARGV[1]) return ARGV[1]", "a", "one"))}))
	if err != nil {
		t.Fatal(err)
	}
	o.expect("$3 two", steps(eval("redis.call('hset', KEYS[1], 'g', ARGV[1]) return ARGV[1]", "b", "two")))
	if got := show(first.Replies[0].Value); got != "$3 one" {
		t.Errorf("the first reply has become %q", got)
	}
	o.commit(first)
	o.expect("*2 $1 f $3 one | *2 $1 g $3 two", lines("hgetall a"), lines("hgetall b"))
}
