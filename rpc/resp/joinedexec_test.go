package resp

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// pipelineOf repeats commands or replies, in which # stands for the repetition and ; for the end of a line.
func pipelineOf(n int, text string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.ReplaceAll(strings.ReplaceAll(text+";", "#", fmt.Sprint(i+1)), ";", "\r\n"))
	}
	return b.String()
}

// countingClient returns a client, and the counter of its frontend's requests.
func countingClient(t *testing.T) (talk, *countedLocal) {
	p := doortest.New(t)
	local := &countedLocal{Local: p.Core}
	return newDoor(t, p, Config{Keys: door.NewLocalKeys(p, local), Channels: p.Channels}).talk(t), local
}

// A pipeline of transactions has the same replies as its commands have one at a time, and needs few requests.
func TestTransactionsJoinPipeline(t *testing.T) {
	for _, test := range []struct {
		commands string
		requests int32
	}{
		{"select 16;multi;incr a;rpush b #;exec;get a;lindex b -1", 1},
		{"multi;incr {t}a;incrby {t}b #;exec;get {t}b", 1},
		{"multi;set {t}# #;expire {t}# 9;exec;multi;get {t}#;ttl {t}#;get {t}other;exec", 1},
		{"multi;set {t}# #;exec;multi;exec;multi;ping;publish c m;exec", 1},
		{"select 1;multi;incr n;expire n 9;exec", 1},
		{"select 1;multi;get k#;ttl k#;get other;exec;select 16;get k#;select 2;mget a b", 1},
		{"multi;set k# #;expire k# 9;exec;multi;get k#;ttl k#;get other;exec", 40},
		{"multi;set k# #;exec;multi;exec;multi;ping;publish c m;exec", 20},
		{"select 16;multi;set s x;incr s;set s 1 2 3;rename s t;mget s t;sunion u v;blpop u v 0;xread streams x 0;exec", 1},
		{`select 16;multi;eval "return redis.call('incr','n')" 0;eval "error('x')" 1 n;exec`, 1},
		{"incr a;multi;incr a;nosuch;exec;multi;multi;incr a;discard;exec", 20},
		{"select 16;incr a;rename a b;copy b a;select 17;rpush a #;set b #;select 1;incr {t}a;select 2;smove {t}a {t}b m", 81},
		{"select 16;incr a;multi;incr a;select 17;incr a;exec;get a", 99},
		{"incr a;watch a;incr a;multi;incr a;exec;multi;incr a;incr b;exec", 100},
	} {
		inBubble(t, func(t *testing.T) {
			serial, _ := countingClient(t)
			piped, local := countingClient(t)
			commands := pipelineOf(20, test.commands)
			var want strings.Builder
			for line := range strings.Lines(commands) {
				want.WriteString(serial.send(line))
			}
			if got := piped.send(commands); got != want.String() {
				t.Errorf("%s:\n got %.400q\nwant %.400q", test.commands, got, want.String())
			}
			if got := local.requests.Load(); got > test.requests {
				t.Errorf("%s: got %d requests, want at most %d", test.commands, got, test.requests)
			}
		})
	}
}

// A transaction that the ring refuses has no effect and publishes nothing. Those that shared its program succeed.
func TestJoinedTransactionFailsAlone(t *testing.T) {
	for _, neighbors := range []int{1, 40} { // the second pipeline is wide
		for _, db := range []string{"0", "16"} {
			inBubble(t, func(t *testing.T) {
				p := doortest.New(t)
				d := newDoor(t, p, Config{Channels: p.Channels, Keys: localKeys(faulty{p, func(op *node.Op) error {
					if strings.Contains(string(op.Value), "refused") {
						return node.ErrStoreFull
					}
					return nil
				}})})
				subscriber, c := openPort(t, d.Session)(), d.talk(t)
				subscriber.say("subscribe c", "*3 $9 subscribe $1 c :1")
				c.ask("select", db)
				good := pipelineOf(neighbors, "multi;incr {t}a;get {t}a;incr {t}b;exec")
				got := c.say(good + pipelineOf(1, "multi;publish c x;incr {t}a;set {t}c refused;incr {t}b;exec") + good +
					pipelineOf(1, "multi;incr {t}a;publish c y;exec"))
				if strings.Count(got, " -") != 1 || !strings.Contains(got, "+QUEUED -EXECABORT") {
					t.Errorf("got %s", got)
				}
				c.expectPipeline("incrby {t}a 0; incrby {t}b 0", fmt.Sprintf(":%d :%d", 2*neighbors+1, 2*neighbors))
				subscriber.hears("the last transaction", "*3 $7 message $1 c $1 y")
			})
		}
	}
}

// An invalidation that has overtaken a read is repeated after the whole reply to EXEC.
func TestJoinedTransactionIsInvalidated(t *testing.T) {
	duringWatch(t, pipelineOf(1, "multi;get a;get b;exec;multi;get {t}n;get c;exec;get d")+"watch {t}guard",
		invalidated("{t}guard")+" "+invalidated("{t}n")+strings.Repeat(" +OK +QUEUED +QUEUED *2 _ _", 2)+" "+invalidated("{t}n")+" _ +OK",
		func(_, other listener) {
			other.delayFeed()
			other.say("set {t}n 1", "+OK")
		})
}

// As in Redis, a blocked client is served between two transactions.
func TestJoinedTransactionYieldsToBlockedClient(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		enter := openPort(t, start(t).Session)
		worker, c := enter(), enter()
		fmt.Fprint(worker, "blpop q 0\r\n")
		time.Sleep(time.Second)
		c.say(pipelineOf(1, "multi;rpush q a;exec;multi;lpop q")+"exec", "+OK +QUEUED *1 :1 +OK +QUEUED *1 $-1")
		worker.hears("a blocked pop", "*2 $1 q $1 a")
	})
}
