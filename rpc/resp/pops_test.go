package resp

import (
	"testing"
	"testing/synctest"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/testutil/raced"
)

// Elements come from the first key that has some.
func TestPopsOfSeveralKeys(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		start(t).talk(t).steps([][2]string{
			{"rpush b 1 2 3 4 5", ":5"},
			{"lmpop 2 a b left count 2", "*2 $1 b *2 $1 1 $1 2"},
			{"lmpop 3 a b c right", "*2 $1 b *1 $1 5"},
			{"lmpop 2 a c left", "*-1"},
			{"blmpop 0 2 a b right count 9", "*2 $1 b *2 $1 4 $1 3"},
			{"blmpop 0.2 2 a b right", "*-1"},
			{"zadd z 1 a 2 b 3 c inf d", ":4"},
			{"zmpop 2 y z min count 2", "*2 $1 z *2 *2 $1 a $1 1 *2 $1 b $1 2"},
			{"bzpopmax y z 0", "*3 $1 z $1 d $3 inf"},
			{"lmpop 2 a z left", wrongType},
			{"bzmpop 0 2 y z max", "*2 $1 z *1 *2 $1 c $1 3"},
			{"bzpopmin y z 0.2", "*-1"},
			{"command getkeys lmpop 2 a b left", "*2 $1 a $1 b"},
			{"command getkeys bzmpop 0 2 a b min", "*2 $1 a $1 b"},
			{"rpush b 1 2", ":2"},
			{"multi", "+OK"},
			{"lmpop 1 b left", "+QUEUED"},
			{"lmpop 2 a b left", "+QUEUED"},
			{"exec", "*2 *2 $1 b *1 $1 1 -" + string(redis.ErrCrossSlot)},
			{`eval "return redis.call('lmpop', 1, KEYS[1], 'left')" 1 b`, "*2 $1 b *1 $1 2"},
		}...)
	})
}

// Who waits for a list is not in the way of who waits until the same key has a sorted set.
func TestWaitingForOneForm(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		d := start(t)
		list, ranks := d.talk(t).waits("blpop k 0"), d.talk(t).waits("bzpopmin k 0")
		d.talk(t).say("zadd k 1 a 2 b\r\n")
		if got, want := <-ranks, "*3 $1 k $1 a $1 1"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if got, want := <-d.talk(t).waits("bzpopmin k 0"), "*3 $1 k $1 b $1 2"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		synctest.Wait()
		d.talk(t).say("rpush k x\r\n")
		if got, want := <-list, "*2 $1 k $1 x"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

// What several keys have together replaces what another had, also its type and expiry, if it is one of them too.
func TestStores(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		start(t).talk(t).steps([][2]string{
			{"sadd a 1 2 3", ":3"},
			{"sadd b 2 3 4", ":3"},
			{"set to x ex 100", "+OK"},
			{"sinterstore to a b", ":2"},
			{"ttl to", ":-1"},
			{"scard to", ":2"},
			{"sunionstore to to b", ":3"},
			{"sdiffstore a a b", ":1"},
			{"smembers a", "*1 $1 1"},
			{"zunionstore z 2 a b weights 1 10", ":4"},
			{"zunionstore z 2 z z", ":4"},
			{"zscore z 4", "$2 20"},
			{"zrangestore top z 0 0 rev", ":1"},
			{"zrange top 0 -1", "*1 $1 4"},
			{"sinterstore to a b", ":0"},
			{"exists to", ":0"},
			{"rpush l x", ":1"},
			{"sunionstore to a l", wrongType},
			{"zunionstore top 1 l", wrongType},
			{"zcard top", ":1"},
			{"watch z", "+OK"},
			{"multi", "+OK"},
			{"zunionstore z 1 z", "+QUEUED"},
			{"exec", "*1 :4"},
		}...)
	})
}
