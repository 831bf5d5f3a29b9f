package resp

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/rpc/door"
)

// slow is a ring that takes 10 ms for a write, and counts them.
type slow struct {
	door.Ring
	writes *atomic.Int64
}

func (r slow) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Kind != node.OpGet {
		r.writes.Add(1)
		time.Sleep(10 * time.Millisecond)
	}
	return r.Ring.Do(ctx, op)
}

// Clients that change a key at the same time share writes, and each gets its own reply: also the one whose change
// fails, and the one that watches the key.
func TestCompareAndSetSharesWrites(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var writes atomic.Int64
		p := doortest.New(t)
		d := newDoor(t, p, Config{Keys: door.NewKeys(slow{p, &writes}), MaxValue: 1000})
		watcher := d.talk(t)
		watcher.say("watch l\r\nmulti\r\nrpush l watched\r\n")
		says := []string{"set l2 x", "exec", "hset l f v"}
		for i := range 40 {
			says = append(says, fmt.Sprintf("rpush l %d", i))
		}
		replies := make([]string, len(says))
		var clients sync.WaitGroup
		for i, line := range says {
			c := watcher
			if line != "exec" {
				c = d.talk(t)
			}
			clients.Go(func() {
				time.Sleep(time.Duration(i) * time.Microsecond) // the first one writes while the others come
				replies[i] = c.say(line + "\r\n")
			})
		}
		clients.Wait()
		if n := writes.Load(); n > 4 {
			t.Errorf("%d writes", n)
		}
		if replies[1] != "*1 :1" || !strings.HasPrefix(replies[2], "-WRONGTYPE") {
			t.Errorf("exec, hset: got %q", replies[1:3])
		}
		for i := range 40 {
			if got, want := replies[3+i], fmt.Sprintf(":%d", i+2); got != want {
				t.Errorf("%s: got %s, want %s", says[3+i], got, want)
			}
		}
		late := d.talk(t)
		late.say("watch l\r\nmulti\r\nrpush l late\r\n")
		var both sync.WaitGroup
		both.Go(func() { d.talk(t).say("rpush l a\r\n") })
		time.Sleep(time.Millisecond)
		both.Go(func() { d.talk(t).say("rpush l b\r\n") })
		time.Sleep(time.Millisecond)
		if got := late.say("exec\r\n"); got != "*-1" {
			t.Errorf("exec behind others: got %s, want none", got)
		}
		both.Wait()
	})
}

// A full store admits a client's pop even if it is batched with another client's push, unless the outcome of the
// batch is unknown.
func TestCompareAndSetOnFullStore(t *testing.T) {
	full, unknown := "-"+string(failures[door.Full]), "-"+string(failures[door.Unknown])
	for _, test := range []struct {
		err  error
		want []string
		left string
	}{
		{node.ErrStoreFull, []string{full, "$1 a", full, "$1 b", full}, "*1 $1 c"},
		{errors.Join(node.ErrUnknown, node.ErrForgotten, node.ErrStoreFull), slices.Repeat([]string{unknown}, 5), "*3 $1 a $1 b $1 c"},
	} {
		inBubble(t, func(t *testing.T) {
			c, healthy := withFaults(t, func(op *node.Op) error {
				if op.Kind != node.OpPut || op.Shrinks {
					return nil
				}
				time.Sleep(time.Second) // meanwhile the other clients form the next batch
				return test.err
			})
			healthy.ask("rpush", "q", "a", "b", "c")
			says := []string{"rpush q x", "lpop q", "rpush q y", "lpop q", "rpush q z"}
			replies := make([]string, len(says))
			var clients sync.WaitGroup
			for i, line := range says {
				client := c.s.door.talk(t)
				clients.Go(func() { replies[i] = client.say(line + "\r\n") })
				time.Sleep(time.Millisecond)
			}
			clients.Wait()
			if !slices.Equal(replies, test.want) {
				t.Errorf("got %q, want %q", replies, test.want)
			}
			healthy.want(test.left, "lrange", "q", "0", "-1")
		})
	}
}

// The workers of a queue can drain a full store, but no combination of commands adds data to it.
func TestDrainFullStore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newDoor(t, doortest.NewWithCapacity(t, store.NewCapacity(1<<20)), Config{}).talk(t)
		c.ask("rpush", "{q}", "a", "b", "c", "d", "e", "f", "g")
		c.ask("sadd", "{q}s", "m", "n")
		for i := 0; c.say(bulks("set", fmt.Sprint("filler", i), strings.Repeat("x", 100_000))) == "+OK"; i++ {
		}
		full := string(failures[door.Full])
		smuggle, queued := transactionOf("rpush {q}new x; rpoplpush {q}new {q}w")
		for _, step := range [][2]string{
			{"lmove {q} {q}w left right", "$1 a"},
			{"blmove {q} {q}w left right 1", "$1 b"},
			{"rpoplpush {q} {q}w", "$1 g"},
			{"brpoplpush {q} {q} 1", "$1 f"},
			{"smove {q}s {q}t m", ":1"},
			{"rpush {q} x\r\nlpop {q}\r\nllen {q}\r\nrpush {q} y\r\nrpop {q}", "-" + full + " $1 f :3 -" + full + " $1 e"},
			{smuggle, queued + "-EXECABORT Transaction discarded because of: " + full},
			{"lrange {q} 0 -1\r\nlrange {q}w 0 -1", "*2 $1 c $1 d *3 $1 g $1 a $1 b"},
		} {
			if got := c.say(step[0] + "\r\n"); got != step[1] {
				t.Errorf("%q: got %s, want %s", step[0], got, step[1])
			}
		}
	})
}

// In a mixed ring, commands have the same effects and replies. See testsAtOwner.
func TestCompareAndSet(t *testing.T) {
	tests := []func(*testing.T){
		TestScripts, TestScriptsFindKeys, TestTransactions, TestWatch, TestSeveralKeys, TestExecOnSeveralKeys,
		TestWaitingAtOnce, TestWaitingInLine, TestExecThatAppliesNothingIsOneError,
		TestExecWithSeveralTags, TestFailedWriteHasOneReply, TestDrainFullStore, TestPageLost, TestStoreAfterFailedRead,
		TestRefusedForMemoryChangesNothing, TestWaitingReadKeepsItsOrder, TestPanic, TestProgramRights,
		TestKeylessCommandsKeepTheirPlace, TestOversizedKeysAreNotTracked,
	}
	if testtier.Pick(false, true) {
		tests = append(tests, TestPagesShared, TestTransactionsAreAtomic, TestLargeReadsShareOneBudget, TestRemovalFreesSpace)
	}
	runAgain(t, tests...)
}
