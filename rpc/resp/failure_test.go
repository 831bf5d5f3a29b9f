package resp

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// faulty is a ring whose operations first pass through a hook. If the hook returns an error, the operation fails.
type faulty struct {
	door.Ring
	hook func(op *node.Op) error
}

func (r faulty) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if err := r.hook(&op); err != nil {
		return node.Result{}, err
	}
	return r.Ring.Do(ctx, op)
}

// withFaults returns two clients of one ring. The operations of the first pass through the hook.
func withFaults(t *testing.T, hook func(op *node.Op) error) (c, healthy talk) {
	p := doortest.New(t)
	connect := func(r door.Ring) talk {
		return newDoor(t, p, Config{Keys: localKeys(r), AllowFlush: true}).talk(t)
	}
	healthy = connect(p)
	return connect(faulty{p, hook}), healthy // the last frontend provides the runner, which writes the copy of a rename
}

// failWrites returns a hook that fails the writes of keys that contain "bad".
func failWrites(err error) func(op *node.Op) error {
	return func(op *node.Op) error {
		if !op.Reads() && bytes.Contains(op.Key, []byte("bad")) {
			return err
		}
		return nil
	}
}

// transactionOf returns MULTI, the commands and EXEC, and the replies that come before that to EXEC.
func transactionOf(commands string) (request, queued string) {
	list := strings.Split(commands, "; ")
	return "multi\r\n" + strings.Join(list, "\r\n") + "\r\nexec", "+OK " + strings.Repeat("+QUEUED ", len(list))
}

func (c talk) exec(commands, want string) {
	c.t.Helper()
	request, queued := transactionOf(commands)
	c.steps([2]string{request, queued + want})
}

func TestExecThatAppliesNothingIsOneError(t *testing.T) {
	full := "-" + string(failures[door.Full])
	aborted := "-EXECABORT Transaction discarded because of: " + full[1:]
	inBubble(t, func(t *testing.T) {
		c, healthy := withFaults(t, failWrites(node.ErrStoreFull))
		healthy.ask("set", "text", "x")
		c.exec("set bad 1", aborted)
		c.exec("set bad 1; incr bad", aborted)
		c.exec("set {bad}a 1; incr {bad}n", aborted)
		c.exec("ping; get text; rpush bad x; incr text", aborted)
		c.exec("copy text bad", aborted)
		c.exec("client id; config get save; script exists 0; set bad 1", aborted)
		c.exec("select 1; readonly; set bad 1", aborted)
		if c.s.db != 0 || c.s.level != healthy.s.level {
			t.Errorf("the aborted EXEC left database %d and read level %v", c.s.db, c.s.level)
		}
		c.exec("client setname me; set bad 1", "*2 +OK "+full)
		c.exec("set bad 1; set good 1", "*2 "+full+" +OK")
		c.exec("incr text", "*1 -"+string(redis.ErrInteger))
	})
	inBubble(t, func(t *testing.T) {
		c, _ := withFaults(t, failWrites(fmt.Errorf("%w: %w", node.ErrUnknown, node.ErrForgotten)))
		c.exec("set {bad}a 1; incr {bad}n", "-"+string(redis.ErrUnknown))
		c.exec("set bad 1; set good 1", "*2 -"+string(redis.ErrUnknown)+" +OK")
	})
}

func TestAbortedExecPublishesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		enter := open(t, p, Config{Keys: localKeys(faulty{p, failWrites(node.ErrStoreFull)})})
		subscriber, c := enter(), enter()
		subscriber.say("subscribe c", "*3 $9 subscribe $1 c :1")
		request, queued := transactionOf("publish c lost; set bad 1")
		c.say(request, strings.TrimSpace(queued))
		c.hears("exec", "-EXECABORT Transaction discarded because of: "+string(failures[door.Full]))
		c.say("publish c next", ":1")
		subscriber.hears("publish", "*3 $7 message $1 c $4 next")
	})
}

// In a ring without transactions, an EXEC with watched keys is not split into separate writes.
func TestCompareAndSetWatchWithoutTransactions(t *testing.T) {
	for _, commands := range []string{"decrby {t}a 100; incrby {t}b 100", "incr {t}b", "rename {t}b {t}c", "sunionstore {t}b {t}c"} {
		inBubble(t, func(t *testing.T) {
			c, other := withFaults(t, func(op *node.Op) error {
				if op.Kind == node.OpTxn {
					return node.ErrApart
				}
				return nil
			})
			other.ask("mset", "{t}a", "100", "{t}b", "0")
			c.ask("watch", "{t}a")
			other.ask("set", "{t}a", "5")
			c.exec(commands, "*-1")
			c.ask("watch", "{t}a")
			c.exec(commands, "-EXECABORT Transaction discarded because of: "+string(errNoTxn))
			other.want("*3 $1 5 $1 0 $-1", "mget", "{t}a", "{t}b", "{t}c")
			c.exec("incr {t}a; incr {t}b", "*2 :6 :1")
		})
	}
}

// With SHA-256 placement, keys of one tag have different owners. Only what needs them together fails.
func TestTagsWithoutCommonOwner(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		p.Core.SetPlacement(ring.BySHA256)
		c, apart := newDoor(t, p, Config{}).talk(t), "-"+string(errNoTxn)
		c.exec("incr {t}a; incr {t}b; rpush {t}l x; lmove {t}l {t}m left left", "*4 :1 :1 :1 "+apart)
		c.steps([][2]string{
			{"mget {t}a {t}b\r\nrename {t}l {t}m\r\nzunion 2 {t}y {t}z", "*2 $1 1 $1 1 +OK *0"},
			{"blmove {t}m {t}l left left 1", apart},
			{"watch {t}a", "+OK"},
		}...)
		c.exec("incr {t}a; incr {t}b", "-EXECABORT Transaction discarded because of: "+apart[1:])
		c.want("*2 $1 1 $1 1", "mget", "{t}a", "{t}b")
	})
}

// A multi-key command within one tag works even if the transaction also has keys with other tags.
func TestExecWithSeveralTags(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		c.exec("rpush {q}a job; lmove {q}a {q}b left right; incr n; incr q; llen {q}b", "*5 :1 $3 job :1 :1 :1")
		c.exec("sadd {s}a m; smove {s}a {s}b m; rename {q}b {q}c; get n; scard {s}b; llen {q}c", "*6 :1 :1 +OK $1 1 :1 :1")
		c.exec(`eval "return redis.call('incr', '{u}found')" 1 {u}given; incr n; get {u}found`, "*3 :1 :2 $1 1")
		c.exec("lmove {q}c n left right; incr n", "*2 -"+string(redis.ErrCrossSlot)+" :3")
	})
}

// A write to several keys that succeeds for only some of them must not claim that nothing was applied.
func TestPartialWriteIsUnknown(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, healthy := withFaults(t, failWrites(node.ErrMinority))
		for line, want := range map[string]string{
			"mset good 2 bad 2": "-UNKNOWN ", "mset bad 2 bad2 2": "-UNAVAILABLE ",
			"del good bad": "-UNKNOWN ", "del missing bad": "-UNAVAILABLE ",
			"flushall": "-UNKNOWN ",
		} {
			healthy.ask("mset", "good", "1", "bad", "1")
			if got := c.say(line + "\r\n"); !strings.HasPrefix(got, want) || strings.Contains(got, "nothing was applied") == (want == "-UNKNOWN ") {
				t.Errorf("%s: got %s, want %s", line, got, want)
			}
		}
	})
}

// A rename across tags that cannot delete its source restores its destination, or replies UNKNOWN.
func TestFailedRenameRestoresDestination(t *testing.T) {
	noKey, half := "-"+string(redis.ErrNoKey), "-"+string(errHalfRenamed)
	for _, test := range []struct {
		name, before, command string
		meanwhile             string // runs just before the source is deleted
		err                   error  // of that delete
		reply, check, after   string
	}{
		{"lost race", "ping", "rename from to", "rename from other", nil, noKey, "exists to", ":0"},
		{"lost race, NX", "ping", "renamenx from to", "del from", nil, noKey, "exists to", ":0"},
		{"old string", "set to old ex 100", "rename from to", "del from", nil, noKey, "get to\r\nttl to", "$3 old :100"},
		{"old hash", "hset to f v", "rename from to", "del from", nil, noKey, "hgetall to\r\nttl to", "*2 $1 f $1 v :-1"},
		{"delete fails", "set to old", "rename from to", "ping", node.ErrMinority, "-" + string(failures[door.Minority]), "mget from to", "*2 $3 new $3 old"},
		{"source changes", "ping", "renamenx from to", "append from er", nil, ":1", "mget from to", "*2 $-1 $5 newer"},
		{"copy was modified", "ping", "rename from to", "del from\r\nappend to !", nil, half, "get to", "$4 new!"},
		{"old pages are gone", "rpush to " + strings.Repeat("x", 40_000), "rename from to", "rename from other", nil, "-" + string(errLostDestination), "get to", "$3 new"},
	} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				var c, other talk
				first := true
				c, other = withFaults(t, func(op *node.Op) error {
					if op.Kind != node.OpDelete || string(op.Key) != "from" || !first {
						return nil
					}
					first = false
					other.say(test.meanwhile + "\r\n")
					return test.err
				})
				c.s.door.cfg.Programs = nil // at the owner, no command can come between the copy and the delete
				other.say("set from new ex 500\r\n" + test.before + "\r\n")
				c.steps([2]string{test.command, test.reply}, [2]string{test.check, test.after})
			})
		})
	}
}

// A multi-key command whose write fails has exactly one reply, whether or not its keys share a hash tag.
func TestFailedWriteHasOneReply(t *testing.T) {
	for _, tag := range []string{"", "{bad}"} {
		for _, err := range []error{node.ErrStoreFull, fmt.Errorf("%w: %w", node.ErrUnknown, node.ErrForgotten)} {
			inBubble(t, func(t *testing.T) {
				c, healthy := withFaults(t, failWrites(err))
				healthy.ask("sadd", tag+"s", "m")
				healthy.ask("zadd", tag+"z", "1", "m")
				for _, line := range []string{
					"sunionstore @bad @s", "sinterstore @bad @s", "sdiffstore @bad @s", "zunionstore @bad 1 @z",
					"zinterstore @bad 1 @z", "zdiffstore @bad 1 @z", "zrangestore @bad @z 0 -1", "copy @s @bad", "rename @s @bad",
				} {
					c.steps([2]string{strings.ReplaceAll(line, "@", tag), "-" + string(failureOf(err))})
				}
			})
		}
	}
}

// WAIT reports no replica after a write whose outcome is unknown, whatever it would have reported before.
func TestWaitAfterFailedWrite(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, healthy := withFaults(t, failWrites(fmt.Errorf("%w: %w", node.ErrUnknown, node.ErrForgotten))) // not retried
		healthy.ask("sadd", "s", "m")
		for line, want := range map[string]string{
			"set bad 1": ":0", "rpush bad x": ":0", "sunionstore bad s": ":0", "multi\r\nincr bad\r\nexec": ":0", "get s": ":2",
		} {
			c.s.acks, c.s.failures = 3, 0
			if got := c.say(line + "\r\nwait 1 0\r\n"); !strings.HasSuffix(got, " "+want) {
				t.Errorf("%q and WAIT: got %s, want %s at the end", line, got, want)
			}
		}
	})
}

// hanging is a ring in which deletes of some keys fail without effect when their deadline has passed.
type hanging struct {
	door.Ring
	keys []string
}

func (r hanging) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Kind == node.OpDelete && slices.Contains(r.keys, string(op.Key)) {
		<-ctx.Done()
	}
	if err := ctx.Err(); err != nil {
		return node.Result{}, err
	}
	return r.Ring.Do(ctx, op)
}

// A rename that times out has time left to restore its destination, and replies by the command's deadline.
func TestRenameUndoMeetsDeadline(t *testing.T) {
	const timeout = 4 * time.Second
	for _, test := range []struct {
		hang   []string
		reply  redis.Error
		copies string
	}{
		{[]string{"from"}, failures[door.Unavailable], ":0"},
		{[]string{"from", "to"}, errHalfRenamed, ":1"},
	} {
		inBubble(t, func(t *testing.T) {
			c := New(Config{Keys: door.NewKeys(hanging{doortest.New(t), test.hang}), MaxValue: 1 << 20}).direct(t)
			c.ask("set", "from", "v")
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			var r door.Run
			began := time.Now()
			c.s.Serve(ctx, []byte("rename from to\r\n"), &r)
			if took := time.Since(began); took > timeout || string(r.Out) != "-"+string(test.reply)+"\r\n" {
				t.Errorf("got %q after %v, want %q within %v", r.Out, took, test.reply, timeout)
			}
			c.want(test.copies, "exists", "to")
		})
	}
}
