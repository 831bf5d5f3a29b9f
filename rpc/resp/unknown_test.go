package resp

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
)

var forgotten = fault{true, errors.Join(node.ErrUnknown, node.ErrForgotten)}

// A pop whose reply exceeds the first reply limit is sent again, and may still write.
func TestBlockingPopOfLargeElement(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d, job := start(t), strings.Repeat("x", 70_000)
		for _, c := range []talk{d.talk(t), d.single(t)} {
			c.ask("rpush", "{q}l", job, job)
			c.ask("zadd", "z", "1", job)
			c.ask("xadd", "x", "1", "f", job)
			c.ask("xgroup", "create", "x", "g", "0")
			for _, pop := range []string{"brpop {q}l 1", "blmove {q}l {q}m left left 1", "bzpopmin z 1", "xreadgroup group g c block 1 streams x >"} {
				if got := c.say(pop + "\r\n"); !strings.Contains(got, job) {
					t.Errorf("%s: got %.100s", pop, got)
				}
			}
		}
	})
}

// Once an attempt may have been applied, the client gets its reply or UNKNOWN, whatever the next attempt meets. The
// causes include all for which a program is otherwise sent as a new request, split, or run by compare-and-set.
func TestRetryKeepsUnknownOutcome(t *testing.T) {
	causes := []error{
		node.ErrInvalid, node.ErrStoreFull, node.ErrMinority, node.ErrApart, node.ErrStore, quota.ErrExhausted, quota.ErrTooLarge,
		collection.ErrTooMuch, collection.ErrStale, program.ErrReserved, program.ErrNoSource, program.ErrReplyTooLarge, errSlow,
	}
	pops := []string{
		"lpop {q}l", "blpop {q}l 1", "blpop {q}l {q}none 1", "blmove {q}l {q}m left left 1", "llen {q}l\r\nlpop {q}l",
		"multi\r\npfcount {q}p\r\nlpop {q}l\r\nexec", `eval "return redis.call('lpop', KEYS[1])" 1 {q}l`,
	}
	inBubble(t, func(t *testing.T) {
		s, plain := startSpy(t)
		for _, c := range []talk{plain, plain.s.door.single(t)} {
			for _, cause := range causes {
				for _, next := range []error{cause, fmt.Errorf("%w: %w", forgotten.err, cause)} {
					for _, pop := range pops {
						c.say("del {q}l {q}m\r\nrpush {q}l first second\r\n")
						s.fail(lostReply, fault{err: next})
						got := c.say(pop + "\r\n")
						truthful := strings.HasSuffix(got, "first") || strings.HasSuffix(got, string(redis.ErrUnknown))
						if left := c.ask("llen", "{q}l"); !truthful || left != ":1" {
							t.Errorf("%q after %q: got %s, and %s elements are left", pop, next, got, left)
						}
					}
				}
			}
		}
	})
}

// A client that was already waiting gets neither a timeout nor a second element.
func TestUnknownOutcomeOfBlockedClient(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, c := startSpy(t)
		reply := c.blocks("blpop l 5")
		s.fail(fault{}, forgotten)
		producer := c.s.door.talk(t)
		producer.ask("rpush", "l", "first", "second")
		if got := <-reply; got != "-"+string(redis.ErrUnknown) {
			t.Errorf("got %s", got)
		}
		producer.want(":1", "llen", "l")
	})
}

// A read of several streams does not report a stream as empty if it may have claimed entries of it.
func TestUnknownOutcomeOfOneStream(t *testing.T) {
	const read = "xreadgroup group g c block 0 streams a b > >"
	for _, blocks := range []bool{false, true} {
		inBubble(t, func(t *testing.T) {
			var failing atomic.Bool
			c, producer := withFaults(t, func(op *node.Op) error {
				if failing.Load() && op.Floor != 0 && string(op.Key) == "b" {
					return forgotten.err
				}
				return nil
			})
			producer.say("xgroup create a g 0 mkstream\r\nxgroup create b g 0 mkstream\r\n")
			var reply <-chan string
			if blocks {
				reply = c.blocks(read)
			}
			failing.Store(true)
			producer.ask("xadd", "a", "1", "f", "v")
			if !blocks {
				reply = c.waits(read)
			}
			if got := <-reply; got != "-"+string(redis.ErrUnknown) {
				t.Errorf("blocked: %t: got %s", blocks, got)
			}
		})
	}
}
