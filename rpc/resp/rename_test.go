package resp

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// Renaming a key that other clients keep changing succeeds, and neither loses nor duplicates their writes.
func TestRenameOfBusyKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		doors := startDoors(t, 2)
		for _, kind := range [][2]string{{"incr @", "incrby @ 0"}, {"rpush @ x", "llen @"}} {
			for _, pause := range []time.Duration{0, 6 * roundTrip} {
				key, c := fmt.Sprint(kind[0][:4], pause), doors[0].talk(t)
				var stop atomic.Bool
				var writes atomic.Int64
				var writers sync.WaitGroup
				for _, d := range doors {
					w := d.talk(t)
					writers.Go(func() {
						for ; !stop.Load(); time.Sleep(pause + roundTrip/10) {
							w.say(on(kind[0], key))
							writes.Add(1)
						}
					})
				}
				count := func(key string) int64 {
					n, _ := strconv.ParseInt(c.say(on(kind[1], key))[1:], 10, 64)
					return n
				}
				var total int64
				for i := range 3 {
					time.Sleep(10 * roundTrip)
					to := fmt.Sprint(key, ":", i)
					reply := c.sendWithin(100*roundTrip, "rename "+key+" "+to)
					n := count(to)
					total += n
					if n == 0 || reply != "+OK\r\n" {
						t.Errorf("%s has %d writes after %q", to, n, reply)
					}
				}
				stop.Store(true)
				writers.Wait()
				if total += count(key); total != writes.Load() {
					t.Errorf("%s: the keys have %d of %d writes", key, total, writes.Load())
				}
			}
		}
	})
}

// lateWrites is how long a test waits for writes that must not follow a reply.
const lateWrites = 12 * time.Second

// cutOff is a ring that becomes unavailable at one write, until the test sets over.
type cutOff struct {
	door.Ring
	kind        node.Kind
	applies     bool // that write takes effect
	began, over atomic.Bool
}

func (r *cutOff) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if r.over.Load() || !r.began.Load() && op.Kind != r.kind {
		return r.Ring.Do(ctx, op)
	}
	if first := !r.began.Swap(true); first && r.applies {
		_, _ = r.Ring.Do(ctx, op) // the response is lost
	}
	<-ctx.Done()
	if op.Reads() {
		return node.Result{}, ctx.Err()
	}
	return node.Result{}, fmt.Errorf("%w: %w", node.ErrUnknown, ctx.Err())
}

// After an unknown outcome, the value has at least one name, and only clients change the keys. The server has no
// programs, and so makes both writes itself. TestRenameSurvivesItsOwner covers the other case.
func TestUnknownRenameSettles(t *testing.T) {
	for _, test := range []struct {
		kind            node.Kind
		applies         bool
		meanwhile, want string
	}{
		{node.OpPut, false, "ping", "*2 $3 new $3 old"},
		{node.OpPut, true, "ping", "*2 $3 new $3 new"},
		{node.OpPut, true, "set to own", "*2 $3 new $3 own"},
		{node.OpPut, true, "rename from to", "*2 $-1 $3 new"},
		{node.OpPut, false, "rename from to", "*2 $-1 $3 new"},
		{node.OpPut, true, "set to new", "*2 $3 new $3 new"},
		{node.OpPut, false, "set to new", "*2 $3 new $3 new"},
		{node.OpPut, true, "del from", "*2 $-1 $3 new"},
		{node.OpDelete, false, "ping", "*2 $3 new $3 new"},
		{node.OpDelete, false, "del to", "*2 $3 new $-1"},
		{node.OpDelete, false, "del from", "*2 $-1 $3 new"},
		{node.OpDelete, false, "append from er", "*2 $5 newer $3 new"},
		{node.OpDelete, true, "ping", "*2 $-1 $3 new"},
		{node.OpDelete, true, "set from next", "*2 $4 next $3 new"},
	} {
		inBubble(t, func(t *testing.T) {
			p := doortest.New(t)
			r := &cutOff{Ring: p, kind: test.kind, applies: test.applies}
			c, other := New(Config{Keys: door.NewKeys(r), MaxValue: 1 << 20}).talk(t), newDoor(t, p, Config{}).talk(t)
			other.ask("mset", "from", "new", "to", "old")
			if got := c.sendWithin(time.Second, "rename from to"); !strings.HasPrefix(got, "-UNKNOWN") {
				t.Errorf("%+v: got %s", test, got)
			}
			other.say(test.meanwhile + "\r\n")
			r.over.Store(true)
			time.Sleep(lateWrites)
			if got := other.say("mget from to\r\n"); got != test.want {
				t.Errorf("%+v: got %s", test, got)
			}
		})
	}
}

// interleaved is a ring that calls meanwhile before its first operation of one kind on one key.
type interleaved struct {
	door.Ring
	kind      node.Kind
	key       string
	meanwhile func()
	done      atomic.Bool
}

func (r *interleaved) Do(ctx context.Context, op node.Op) (node.Result, error) {
	first := op.Kind == r.kind && string(op.Key) == r.key && r.done.CompareAndSwap(false, true)
	if first {
		r.meanwhile()
	}
	return r.Ring.Do(ctx, op)
}

// A rename that loses against an identical rename preserves the winner's result, whether or not it is stored in pages.
func TestConcurrentIdenticalRenames(t *testing.T) {
	for _, element := range []string{"small", strings.Repeat("x", 40_000)} {
		for _, test := range []struct{ name, before, meanwhile, want string }{
			{"winner copies first", "copy from to", "del from", ":1"},
			{"winner copies last", "ping", "rename from to", ":1"},
			{"winner has a newer source", "ping", "rpush from more\r\nrename from to", ":2"},
		} {
			inBubble(t, func(t *testing.T) {
				p := doortest.New(t)
				winner := newDoor(t, p, Config{}).talk(t)
				r := &interleaved{Ring: p, kind: node.OpDelete, key: "from"}
				if test.want == ":2" {
					r.kind, r.key = node.OpGet, "to"
				}
				r.meanwhile = func() { winner.say(test.meanwhile + "\r\n") }
				winner.ask("rpush", "from", element)
				winner.say(test.before + "\r\n")
				reply := New(Config{Keys: door.NewKeys(r), MaxValue: 1 << 20}).talk(t).sendWithin(time.Second, "rename from to")
				time.Sleep(lateWrites)
				got, first := winner.ask("llen", "to"), winner.ask("lindex", "to", "0")
				if !strings.HasPrefix(reply, "-") || got != test.want || !strings.HasSuffix(first, element) {
					t.Errorf("%s, %d bytes: after %q, LLEN is %s and LINDEX %.20q", test.name, len(element), reply, got, first)
				}
			})
		}
	}
}
