package resp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// unevenAcks is a ring in which two replicas acknowledge the keys that contain "few", and three all other keys.
type unevenAcks struct{ door.Ring }

func (r unevenAcks) Do(ctx context.Context, op node.Op) (node.Result, error) {
	result, err := r.Ring.Do(ctx, op)
	result.Acks = 3
	if bytes.Contains(op.Key, []byte("few")) {
		result.Acks = 2
	}
	return result, err
}

func TestWaitCountsTheLeastReplicatedWrite(t *testing.T) {
	for line, want := range map[string]string{
		"set few v": ":1", "lpop {few}l": ":1", "blpop {few}l 0": ":1", "blmove {few}l {few}m left left 0": ":1",
		"blpop {few}later 0": ":1", "xreadgroup group g c block 0 streams {few}s >": ":1", "flushdb": ":1", "flushall": ":1",
		"copy k few": ":1", "rename k few": ":1", "rename {few}l l": ":1",
		"llen {few}l": ":2", "blpop {few}none 0.01": ":2", "xread block 0 streams {few}s 0": ":2",
	} {
		t.Run(line, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				p := doortest.New(t)
				d := newDoor(t, p, Config{Keys: localKeys(unevenAcks{p}), AllowFlush: true})
				c, other := d.talk(t), d.talk(t)
				other.say("rpush {few}l x\r\nxadd {few}s 1 f v\r\nxgroup create {few}s g 0\r\n")
				c.steps([2]string{"set k v\r\nwait 2 0", "+OK :2"})
				reply := make(chan string)
				go func() { reply <- c.say(line + "\r\n") }()
				synctest.Wait()
				other.ask("rpush", "{few}later", "x")
				t.Log(<-reply)
				c.steps([2]string{"wait 2 0\r\nset k v\r\nwait 2 0", want + " +OK " + want})
			})
		})
	}
}

// A later success does not hide an unknown outcome, but WAIT recovers once it has reported that outcome.
func TestWaitReportsUnknownOutcome(t *testing.T) {
	for err, want := range map[error]string{errors.Join(node.ErrUnknown, node.ErrForgotten): ":0", node.ErrStoreFull: ":2"} {
		inBubble(t, func(t *testing.T) {
			p := doortest.New(t)
			c := newDoor(t, p, Config{Keys: localKeys(unevenAcks{faulty{p, failWrites(err)}})}).talk(t)
			for _, line := range []string{"set bad v", "rpush bad x", "blpop bad 1", "copy k bad", "multi\r\nincr bad\r\nexec"} {
				c.say(line + "\r\n")
				c.steps([2]string{"set k v\r\nwait 1 0", "+OK " + want}, [2]string{"set k v\r\nwait 1 0", "+OK :2"})
			}
		})
	}
}

// hookedRing passes every operation to a function.
type hookedRing struct {
	door.Ring
	do func(context.Context, node.Op) (node.Result, error)
}

func (r hookedRing) Do(ctx context.Context, op node.Op) (node.Result, error) { return r.do(ctx, op) }

// An owner of an earlier release does not report the acknowledgments of a rename's copy.
func TestWaitAfterRenameAtEarlierOwner(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, renames := doortest.New(t), 0
		earlier := func(ctx context.Context, op node.Op) (node.Result, error) {
			if bytes.Contains(op.Value, []byte("ReportAcks")) {
				op.Value = bytes.ReplaceAll(op.Value, []byte("ReportAcks"), []byte("Unknown"))
				renames++
			}
			return unevenAcks{p}.Do(ctx, op)
		}
		c := newDoor(t, p, Config{Keys: localKeys(hookedRing{p, earlier})}).talk(t)
		c.expectPipeline("set k v; rename k l; wait 2 0; rename l few; wait 2 0", "+OK +OK :2 +OK :1")
		if renames != 2 {
			t.Errorf("%d renames ran at the owner, want 2", renames)
		}
	})
}

func TestWaitCountsPages(t *testing.T) {
	testWaitCountsPages(t, "copy a b", "rename a b", "sunionstore b a")
}

func TestCompareAndSetWaitCountsPages(t *testing.T) {
	testWaitCountsPages(t, "rename a b", "sadd b"+manyMembers())
}

func manyMembers() string {
	var members strings.Builder
	for i := range 300 {
		fmt.Fprint(&members, " member", i)
	}
	return members.String()
}

// testWaitCountsPages runs each command in a ring where pages have a smaller quorum than the keys a and b.
func testWaitCountsPages(t *testing.T, lines ...string) {
	for _, line := range lines {
		inBubble(t, func(t *testing.T) {
			p := doortest.New(t)
			uneven := func(ctx context.Context, op node.Op) (node.Result, error) {
				result, err := unevenAcks{p}.Do(ctx, op)
				if len(op.Key) > 1 {
					result.Acks = 2
				}
				return result, err
			}
			d := newDoor(t, p, Config{Keys: localKeys(hookedRing{p, uneven}), MaxValue: 2000})
			d.talk(t).expectPipeline("sadd a"+manyMembers(), ":300")
			c := d.talk(t)
			c.expectPipeline("set k v; wait 2 0", "+OK :2")
			if got := c.say(line + "\r\nwait 2 0\r\n"); !strings.HasSuffix(got, " :1") {
				t.Errorf("%.20s and WAIT: got %s, want :1 at the end", line, got)
			}
		})
	}
}

// A reply from a receipt does not count the pages of the first attempt, which SHA-256 placement puts in other key ranges.
func TestWaitAfterRetriedProgram(t *testing.T) {
	for _, c := range []struct {
		ring      Ring
		key, want string
	}{{nil, "k", ":2"}, {alone{}, "k", ":0"}, {nil, "no}tag", ":0"}} {
		inBubble(t, func(t *testing.T) {
			p, lost := doortest.New(t), false
			lossy := func(ctx context.Context, op node.Op) (node.Result, error) {
				result, err := unevenAcks{p}.Do(ctx, op)
				if op.Kind == node.OpProgram && !lost {
					lost = true
					return node.Result{}, node.ErrUnknown
				}
				return result, err
			}
			d := newDoor(t, p, Config{Keys: localKeys(hookedRing{p, lossy}), Ring: c.ring})
			d.talk(t).expectPipeline("sadd "+c.key+" m; wait 2 0", ":1 "+c.want)
			d.talk(t).expectPipeline("sadd "+c.key+" n; wait 2 0", ":1 :2")
		})
	}
}

func TestWaitBlocksOnlyForReply(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, began := start(t).talk(t), time.Now()
		c.expectPipeline("set k v; wait 0 0; multi; wait 1 0; exec; client reply skip; wait 1 0; ping", "+OK :0 +OK +QUEUED *1 :0 +PONG")
		c.expectPipeline("wait 1 250; ping", ":0 +PONG")
		if took := time.Since(began); took != 250*time.Millisecond {
			t.Errorf("took %v, want only the timeout of the last WAIT", took)
		}
	})
}

// The writes before a blocked WAIT have ended, and leave their room to others.
func TestBlockedWaitHoldsNoRoom(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		server, admission := admittingServer(t, start(t))
		var clients sync.WaitGroup
		for i := range 200 { // together, they exceed the initial limit
			writes := strings.Repeat(fmt.Sprintf("set %d v\r\n", i), 30)
			clients.Go(func() {
				if got := pipeThrough(server, writes+"wait 1 100\r\n"); !strings.HasSuffix(got, "+OK\r\n:0\r\n+OK\r\n") {
					t.Errorf("got %q at the end", got[max(len(got)-50, 0):])
				}
			})
		}
		time.Sleep(50 * time.Millisecond)
		if stats := admission.Stats(); stats.Waiting != 0 {
			t.Errorf("got %+v, want no request that waits for room", stats)
		}
		clients.Wait()
	})
}
