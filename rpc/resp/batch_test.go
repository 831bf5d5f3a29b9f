package resp

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/doortest"
	"github.com/chordkv/chord/internal/raced"
	"github.com/chordkv/chord/node"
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
func TestWriteBatch(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var writes atomic.Int64
		d := New(Config{Keys: door.NewKeys(slow{doortest.New(t), &writes}), MaxValue: 1000, Version: "test"})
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
