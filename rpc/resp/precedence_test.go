package resp

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis"
)

// blockingCase describes a blocking command. In its texts, @ stands for a key.
type blockingCase struct {
	prepare, block, blockTwo, fill, take, nothing string
}

var blockingCases = map[string]blockingCase{
	"blpop":      {"", "blpop @ 0", "blpop @1 @2 0", "rpush @ job", "lpop @", "$-1"},
	"brpop":      {"", "brpop @ 0", "brpop @1 @2 0", "lpush @ job", "lrange @ 0 -1", "*0"},
	"blmpop":     {"", "blmpop 0 1 @ left", "blmpop 0 2 @1 @2 left", "lpush @ job", "lmpop 2 none @ left", "*-1"},
	"blmove":     {"", "blmove @ {t}to left left 0", "", "rpush @ job", "lmove @ @ left left", "$-1"},
	"brpoplpush": {"", "brpoplpush @ {t}to 0", "", "rpush @ job", `eval "return redis.call('rpop', KEYS[1])" 1 @`, "$-1"},
	"bzpopmin":   {"", "bzpopmin @ 0", "bzpopmin @1 @2 0", "zadd @ 1 job", "zpopmin @", "*0"},
	"bzpopmax":   {"", "bzpopmax @ 0", "bzpopmax @1 @2 0", "zadd @ 1 job", "bzpopmax @ none 0.01", "*-1"},
	"bzmpop":     {"", "bzmpop 0 1 @ min", "bzmpop 0 2 @1 @2 min", "zadd @ 1 job", "zcard @", ":0"},
	"xread":      {"", "xread block 0 streams @ $", "xread block 0 streams @1 @2 $ $", "xadd @ 1 f job", "xdel @ 1", ":1"},
	"xreadgroup": {
		"xgroup create @ g $ mkstream", "xreadgroup group g c block 0 streams @ >", "xreadgroup group g c block 0 streams @1 @2 > >",
		"xadd @ 1 f job", "xreadgroup group g late streams @ >", "*-1",
	},
}

func on(text, key string) string { return strings.ReplaceAll(text, "@", key) + "\r\n" }

// blocks sends a command that blocks, and waits until the key's owner knows of it.
func (c talk) blocks(line string) <-chan string {
	reply := c.waits(strings.TrimSpace(line))
	time.Sleep(20 * roundTrip)
	return reply
}

func wantSoon(t *testing.T, what string, reply <-chan string, want ...string) {
	t.Helper()
	select {
	case got := <-reply:
		for _, part := range want {
			if !strings.Contains(got, part) {
				t.Errorf("%s: got %s, want %s", what, got, part)
			}
		}
	case <-time.After(time.Second):
		t.Fatalf("%s: the client is still blocked", what)
	}
}

func TestEveryBlockingCommandHasACase(t *testing.T) {
	for _, cmd := range redis.Commands() {
		if _, ok := blockingCases[cmd.Name]; !ok && cmd.Flags&redis.Blocks != 0 {
			t.Errorf("%s is missing", cmd.Name)
		}
	}
}

// A blocked client gets an element before a later command does, whichever server owns the key.
func TestBlockedClientGoesFirst(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		doors := startDoors(t, 3)
		for name, test := range blockingCases {
			for i, d := range doors {
				for way, to := range map[string]*Door{"sequence": d, "pipeline": d, "remote": doors[(i+1)%3]} {
					if way == "remote" && name[0] == 'x' {
						continue // streams have no order among servers
					}
					key, c := fmt.Sprint("{t}", name, i, way), to.talk(t)
					c.say(on(test.prepare, key))
					blocked, later := d.talk(t).blocks(on(test.block, key)), on(test.fill, key)+on(test.take, key)
					if way != "pipeline" {
						c.say(on(test.fill, key))
						later = on(test.take, key)
					}
					if got := c.say(later); !strings.HasSuffix(got, test.nothing) {
						t.Errorf("%s: %s got %s", key, test.take, got)
					}
					wantSoon(t, key, blocked, "job")
				}
			}
		}
	})
}

// Commands that do not run as programs, and transactions, do not overtake a blocked client either.
func TestBlockedClientGoesBeforeAnyCommand(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		for _, d := range startDoors(t, 2) {
			c := d.talk(t)
			for _, test := range [][2]string{
				{"rpush q job\r\ndel q", ":1 :0"},
				{"rpush q job\r\nexists q", ":1 :0"},
				{"lpush q job\r\nlpush q next\r\nlpop q", ":1 :1 $4 next"},
				{"rpush q job\r\nrename q other", ":1 -ERR no such key"},
				{"rpush other job\r\nrename other q\r\ntype q", ":1 +OK +none"},
				{"rpush q job\r\nmulti\r\nlpop q\r\nexec", ":1 +OK +QUEUED *1 $-1"},
				{"multi\r\nrpush q x job\r\nlpop q\r\nexec\r\nlpop q", "+OK +QUEUED +QUEUED *2 :2 $1 x $-1"},
				{"rpush q job\r\nkeys q", ":1 *0"},
			} {
				blocked := d.talk(t).blocks("blpop q 0")
				c.steps(test)
				wantSoon(t, test[0], blocked, "job")
			}
			first, second := d.talk(t).blocks("blmove {t}a {t}b left left 0"), d.talk(t).blocks("blmove {t}b {t}c left left 0")
			c.steps([2]string{"rpush {t}a job", ":1"}, [2]string{"lpop {t}c", "$3 job"})
			wantSoon(t, "first move", first, "job")
			wantSoon(t, "second move", second, "job")
		}
	})
}

// If one transaction fills two keys, a blocked client pops from the key that it prefers, or reads both streams.
func TestBlockedClientTakesItsFirstKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		doors := startDoors(t, 2)
		for name, test := range blockingCases {
			for i := 0; i < 4 && test.blockTwo != ""; i++ {
				key, c := fmt.Sprint("{t}", name, i), doors[0].talk(t)
				c.say(on(test.prepare, key+"1") + on(test.prepare, key+"2"))
				blocked := doors[i%2].talk(t).blocks(on(test.blockTwo, key))
				c.say("multi\r\n" + on(test.fill, key+"2") + on(test.fill, key+"1") + "exec\r\n")
				want := []string{key + "1"}
				if name[0] == 'x' {
					want = append(want, key+"2")
				}
				wantSoon(t, key, blocked, want...)
			}
		}
		for i := range 16 { // the keys have different owners
			key, c := fmt.Sprint("apart", i), doors[0].talk(t)
			blocked := doors[i%2].talk(t).blocks(on("brpop @urgent @later 0", key))
			c.say(on("lpush @urgent job", key))
			c.say(on("lpush @later job", key))
			wantSoon(t, key, blocked, "urgent")

			key = fmt.Sprint("{t}older", i)
			older, younger := doors[i%2].talk(t).blocks(on("brpop @1 0", key)), doors[i%2].talk(t).blocks(on("brpop @1 @2 0", key))
			c.say(on("multi\r\nlpush @1 job\r\nlpush @2 job\r\nexec", key))
			wantSoon(t, key, older, key+"1")
			wantSoon(t, key, younger, key+"2")
		}
	})
}

// The claim of a client that has left delays a pop, but does not hide the element.
func TestAbandonedClaimOnlyDelaysPops(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		doors := startDoors(t, 2)
		c, left := doors[1].talk(t), doors[0].talk(t).blocks("brpop queue other 0")
		c.ask("lpush", "other", "x")
		<-left
		c.ask("lpush", "queue", "1", "2")
		// The first pop yields for claimGrace and one more attempt. The claim is then gone.
		for i, limit := range []time.Duration{2 * claimGrace, 5 * roundTrip} {
			began := time.Now()
			if c.want(fmt.Sprint("$1 ", i+1), "rpop", "queue"); time.Since(began) > limit {
				t.Errorf("pop %d took %v", i+1, time.Since(began))
			}
		}
	})
}
