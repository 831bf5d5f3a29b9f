package resp

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/rpc/door"
)

// inStream returns the RESP2 reply for a stream with a one-letter name and one entry that has the field f.
func inStream(key, id string) string {
	return fmt.Sprintf("*2 $%d %s *1 *2 $%d %s *2 $1 f $1 v", len(key), key, len(id), id)
}

func wantReply(t *testing.T, reply <-chan string, want string) {
	t.Helper()
	synctest.Wait()
	select {
	case got := <-reply:
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	default:
		t.Fatalf("still blocked, want %s", want)
	}
}

func wantBlocked(t *testing.T, replies ...<-chan string) {
	t.Helper()
	synctest.Wait()
	for _, reply := range replies {
		if len(reply) > 0 {
			t.Fatalf("got %s, want no reply yet", <-reply)
		}
	}
}

func TestStreamsAsKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		start(t).talk(t).steps([][2]string{
			{"xadd a maxlen 0 1 f v", "$3 1-0"},
			{"config set stream-node-max-entries 100", "+OK"},
			{"type a", "+stream"},
			{"scan 0 type stream count 1000", "*2 $1 0 *1 $1 a"},
			{"xgroup create a g 0", "+OK"},
			{"xadd a 2 f v", "$3 2-0"},
			{"xreadgroup group g c streams a >", "*1 " + inStream("a", "2-0")},
			{"copy a b", ":1"},
			{"rename b c", "+OK"},
			{"xpending c g", "*4 :1 $3 2-0 $3 2-0 *1 *2 $1 c $1 1"},
			{"expire c 100", ":1"},
			{"xack c g 2", ":1"},
			{"ttl c", ":100"},
			{"xack a g 2", ":1"},
			{"llen a", wrongType},
			{"get a", wrongType},
			{"xinfo help x", "-ERR wrong number of arguments for 'xinfo|help' command"},
			{"command getkeys xreadgroup group streams c streams a b > >", "*2 $1 a $1 b"},
			{"xgroup createconsumer a g " + strings.Repeat("c", 1025), "-ERR the name of a consumer group or consumer is limited to 1,024 bytes"},
			{"multi", "+OK"},
			{"xadd a 3 f v", "+QUEUED"},
			{"xread block 0 streams a 2", "+QUEUED"},
			{"xread block 0 streams a $", "+QUEUED"},
			{"xreadgroup group g c block 0 streams a >", "+QUEUED"},
			{"xreadgroup group g c streams a c > >", "+QUEUED"},
			{"exec", "*5 $3 3-0 *1 " + inStream("a", "3-0") + " *-1 *1 " + inStream("a", "3-0") + " -" + string(redis.ErrCrossSlot)},
			{`eval "return redis.call('xgroup', 'delconsumer', KEYS[1], 'g', 'c')" 1 a`, ":1"},
			{`eval "return redis.call('xread', 'block', 0, 'streams', KEYS[1], '$')" 1 a`, "$-1"},
			{"del a", ":1"},
			{"xinfo stream a", "-ERR no such key"},
		}...)
	})
}

func TestStreamNodeSize(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		c.steps([][2]string{
			{"config set stream-node-max-entries 0", "-ERR CONFIG SET failed (possibly related to argument 'stream-node-max-entries') - argument must be between 1 and 10000 inclusive"},
			{"config set stream-node-max-entries 2", "+OK"},
			{"config get stream-node-max-entries", "*2 $23 stream-node-max-entries $1 2"},
			{`eval "for i = 1, 205 do redis.call('xadd', KEYS[1], i, 'f', 'v') end" 1 a`, "$-1"},
			{"xtrim a maxlen ~ 0", ":200"}, // a hundred nodes
			{"xtrim a maxlen ~ 2", ":2"},
			{"config set stream-node-max-entries 100", "+OK"},
			{"xadd a maxlen ~ 1 206 f v", "$5 206-0"},
			{"xadd a maxlen ~ 1 207 f v", "$5 207-0"},
			{"xlen a", ":3"},
		}...)
	})
}

func TestBlockedStreamReads(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		c := d.talk(t)
		c.want("$3 1-0", "xadd", "a", "1", "f", "v")
		later := d.talk(t).waits("xread block 0 streams a 5")
		pop := d.talk(t).waits("blpop b 0")
		next := d.talk(t).waits("xread block 0 streams a a $ $")
		either := d.talk(t).waits("xread block 0 streams b a $ $")
		wantBlocked(t, later, next, either)

		c.want("$3 2-0", "xadd", "a", "2", "f", "v")
		wantReply(t, next, "*2 "+inStream("a", "2-0")+" "+inStream("a", "2-0"))
		wantReply(t, either, "*1 "+inStream("a", "2-0"))
		c.say("multi\r\nxadd a 6 f v\r\ndel a\r\nexec\r\n")
		wantBlocked(t, later)
		c.say("set a x\r\n")
		wantBlocked(t, later)
		c.say("del a\r\nxadd a 7 f v\r\nrpush b x\r\n")
		wantReply(t, later, "*1 "+inStream("a", "7-0"))
		wantReply(t, pop, "*2 $1 b $1 x")

		began := time.Now()
		if got := c.say("xread block 1500 streams a $\r\n"); got != "*-1" || time.Since(began) != 1500*time.Millisecond {
			t.Errorf("got %s after %v", got, time.Since(began))
		}
		time.Sleep(idleTimeout + time.Second)
		synctest.Wait() // orders the timers that have closed the queues before the check
		if len(d.waitQueues.byKey) > 0 {
			t.Errorf("%d keys are still watched", len(d.waitQueues.byKey))
		}
	})
}

// Each group gives an entry to its first blocked consumer, even if a whole round of other clients is ahead of it.
func TestBlockedGroups(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		c := d.talk(t)
		c.say("xgroup create a g $ mkstream\r\nxgroup create a h $\r\n")
		ctx, disconnect := context.WithCancel(t.Context())
		var gone door.Run
		d.direct(t).s.Serve(ctx, []byte("xreadgroup group g gone block 0 streams a >\r\n"), &gone)
		go gone.Wait(ctx)
		var workers []<-chan string
		for i := range maxRound + 2 {
			workers = append(workers, d.talk(t).waits(fmt.Sprintf("xreadgroup group g w%d block 0 streams a >", i)))
		}
		other := d.talk(t).waits("xreadgroup group h w block 0 noack streams a >")
		disconnect()
		synctest.Wait()

		c.say("xadd a 1 f v\r\n")
		wantReply(t, workers[0], "*1 "+inStream("a", "1-0"))
		wantReply(t, other, "*1 "+inStream("a", "1-0"))
		wantBlocked(t, workers[1:]...)
		c.want("*4 :1 $3 1-0 $3 1-0 *1 *2 $2 w0 $1 1", "xpending", "a", "g")
		c.say("xgroup setid a g 0\r\n")
		wantReply(t, workers[1], "*1 "+inStream("a", "1-0"))

		const noGroup = "-NOGROUP No such key 'a' or consumer group 'g' in XREADGROUP with GROUP option"
		c.say("xgroup destroy a g\r\n")
		for _, w := range workers[2:] {
			wantReply(t, w, noGroup)
		}
		for command, want := range map[string]string{"del a": noGroup, "set a x": wrongType, "flushall": noGroup, "pexpire a 1": noGroup} {
			c.say("del a\r\nxgroup create a g $ mkstream\r\n")
			w := d.talk(t).waits("xreadgroup group g w block 0 streams a >")
			c.say(command + "\r\n")
			if got := <-w; got != want {
				t.Errorf("after %s: got %s", command, got)
			}
		}
	})
}

func TestGroupReadsAcrossTags(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		c.say("xgroup create a g 0 mkstream\r\nxadd a 1 f v\r\nxadd b 2 f v\r\n")
		c.steps([][2]string{
			{"xreadgroup group g c streams a b > >", "-NOGROUP No such key 'b' or consumer group 'g' in XREADGROUP with GROUP option"},
			{"xgroup create b g 0", "+OK"},
			{"xreadgroup group g c streams a b > >", "*2 " + inStream("a", "1-0") + " " + inStream("b", "2-0")},
			{"xreadgroup group g c streams a b > >", "*-1"},
		}...)
	})
}

func TestStreamsNeedUpgrade(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		var upgraded atomic.Bool
		d.cfg.Programs, d.cfg.OldServers = upgraded.Load, func() []string { return []string{"b:1"} }
		const refused = "-ERR streams cannot be used until every server is upgraded; the server b:1 is too old"
		c := d.talk(t)
		c.want(refused, "xadd", "a", "1", "f", "v")
		c.want(refused, "xgroup", "create", "a", "g", "0", "mkstream")
		c.want(refused, "eval", "return redis.pcall('xadd', KEYS[1], 1, 'f', 'v')", "1", "a")
		c.want(":0", "exists", "a")
		upgraded.Store(true)
		c.want("$3 1-0", "xadd", "a", "1", "f", "v")
	})
}

// If each "$" took a round trip of its own, a client would miss the entries that a later stream gets in the meantime.
func TestNewestIDsAreReadTogether(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, c := startSpy(t)
		c.want("$3 1-0", "xadd", "{t}b", "1", "f", "v")
		c.ask("mget", "{t}a", "{t}b") // asks the ring whether it supports transactions
		s.fail()
		reply := c.waits("xread block 0 streams {t}a {t}b {t}c $ $ $")
		wantBlocked(t, reply)
		if n := strings.Count(s.sent(), "query"); n > 4 { // one more for each key when its watch has started
			t.Errorf("sent %s", s.sent())
		}
		c.s.door.talk(t).want("$3 2-0", "xadd", "{t}b", "2", "f", "v")
		wantReply(t, reply, "*1 "+inStream("{t}b", "2-0"))
	})
}

// numberAfter returns the integer that follows a field's name in a reply.
func numberAfter(t *testing.T, reply, field string) (n int64) {
	t.Helper()
	_, rest, _ := strings.Cut(reply, " "+field+" :")
	if _, err := fmt.Sscan(rest, &n); err != nil {
		t.Fatalf("%s has no number %s", reply, field)
	}
	return n
}

// The lag counts the entries that a group can still read, however the others were removed.
func TestLagAfterRemovals(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		for removal, left := range map[string]int64{
			"xtrim s maxlen 2": 2, "xtrim s minid 5": 2, "xadd s maxlen 3 7 f v": 3, "xtrim s maxlen 0": 0, "xdel s 1 2 3": 3,
		} {
			c.say("del s\r\nxgroup create s g $ mkstream\r\nxadd s 1 f v\r\nxreadgroup group g c streams s >\r\n")
			for id := 2; id <= 6; id++ {
				c.ask("xadd", "s", fmt.Sprint(id), "f", "v")
			}
			for _, step := range []struct {
				command string
				lag     int64
			}{{removal, left}, {"xreadgroup group g c streams s >", 0}, {"xadd s 9 f v", 1}, {"xreadgroup group g c streams s >", 0}} {
				c.say(step.command + "\r\n")
				if got := numberAfter(t, c.ask("xinfo", "groups", "s"), "lag"); got != step.lag {
					t.Errorf("%s, then %s: the lag is %d, want %d", removal, step.command, got, step.lag)
				}
			}
		}
		c.want(":1", "xdel", "s", "9")
		c.want("-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id", "xsetid", "s", "8")
	})
}

// Idle is the time since a consumer's last attempt, and inactive is the time since its last success.
func TestPollingConsumerIsNotIdle(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		for _, poll := range []string{
			"xreadgroup group g c streams s >", "xreadgroup group g c block 10 streams s >", "xreadgroup group g c streams s 5",
			"xclaim s g c 0 5", "xautoclaim s g c 0 5",
		} {
			check := func(idle, inactive int64) {
				t.Helper()
				got := c.ask("xinfo", "consumers", "s", "g")
				if numberAfter(t, got, "idle")/100 != idle/100 || (numberAfter(t, got, "inactive")+1)/100 != inactive/100 {
					t.Errorf("%s: got %s, want about %d and %d", poll, got, idle, inactive)
				}
			}
			c.say("del s\r\nxgroup create s g $ mkstream\r\n" + poll + "\r\n")
			if got := numberAfter(t, c.ask("xinfo", "consumers", "s", "g"), "inactive"); got != -1 {
				t.Errorf("%s: a new consumer is inactive for %d ms", poll, got)
			}
			c.say("xadd s 1 f v\r\nxreadgroup group g c streams s >\r\n")
			time.Sleep(3 * time.Second)
			check(3000, 3000)
			c.say(poll + "\r\n")
			check(0, 3000)
			c.say("watch s\r\n" + poll + "\r\n")
			c.exec("xlen s", "*1 :1") // the second poll has written nothing
		}
	})
}
