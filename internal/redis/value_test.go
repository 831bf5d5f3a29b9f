package redis

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/chordkv/chord/node"
)

// A full store admits the commands that only remove elements, including their page writes, and no others.
func TestFullStoreCanBeDrained(t *testing.T) {
	d := withLargeCollections(t)
	d.say("rpush small a b c")
	d.full = true
	for i := range 60 {
		for _, line := range []string{
			"lpop l", "lrem l 1 m1#", "ltrim l 0 -2", "hdel h m#", "srem s m#", "spop s2 2", "zpopmin z", "zrem z2 m#", "rpop small",
			"rpoplpush l l", "lmove l working left right", "rpoplpush working l", "smove s2 s m1#", "smove s2 done m#",
		} {
			d.say(strings.ReplaceAll(line, "#", strconv.Itoa(i)))
		}
	}
	d.steps([2]string{"hlen h", ":140"}, [2]string{"zcard z", ":140"})
	for _, line := range []string{"rpush l x", "lset l 0 x", "hset h m99 x", "zincrby z 1 m99", "sadd new x", "sunionstore s s s2", "copy s new"} {
		if _, err := d.run(strings.Fields(line)...); !errors.Is(err, node.ErrStoreFull) {
			t.Errorf("%s: got %v, want it refused", line, err)
		}
	}
}
