package resp

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// A busy queue replaces a large list from which workers are popping, and no job runs twice.
func TestRenameBetweenBusyKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		doors := startDoors(t, 3)
		c := doors[0].talk(t)
		var jobs atomic.Int64
		var popped sync.Map
		push := func(c talk, key string, n int) {
			args := []string{"rpush", key}
			for range n {
				args = append(args, fmt.Sprintf("%040d", jobs.Add(1)))
			}
			c.ask(args...)
		}
		push(c, "batch", 200)
		whileWriting(t, doors, func(c talk, _ int) {
			push(c, "events", 1)
			job := c.ask("lpop", "batch")
			if _, twice := popped.LoadOrStore(job, true); twice && job != "$-1" {
				t.Errorf("got %s twice", job)
			}
		}, func() {
			push(c, "events", 200)
			if got := c.sendWithin(time.Second, "rename events batch"); got != "+OK\r\n" {
				t.Errorf("got %q", got)
			}
		})
	})
}

// Renames in opposite directions do not deadlock, although each holds the tag that the other must write. They also
// finish in time, however many of them wait behind each other.
func TestOpposingRenames(t *testing.T) {
	for _, test := range []struct{ servers, tags, clients, renames int }{{2, 2, 16, 6}, {2, 2, 88, 1}, {3, 3, 36, 2}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			if test.clients > 16 {
				testtier.FullOnly(t)
			}
			inBubble(t, func(t *testing.T) {
				doors := startDoors(t, test.servers)
				var clients sync.WaitGroup
				for i := range test.clients {
					c := doors[i/test.tags%test.servers].talk(t)
					key := func(n int) string { return fmt.Sprintf("{%c}%d", 'a'+n%test.tags, i) }
					clients.Go(func() {
						c.ask("set", key(i), "v")
						for n := i; n < i+test.renames; n++ {
							if got := c.sendWithin(4*time.Second, "rename "+key(n)+" "+key(n+1)); got != "+OK\r\n" {
								t.Errorf("got %q", got)
								return
							}
						}
					})
				}
				clients.Wait()
			})
		})
	}
}

// hangingRename is a ring that passes on a rename, but never its response.
type hangingRename struct{ door.Ring }

func (r hangingRename) Do(ctx context.Context, op node.Op) (node.Result, error) {
	result, err := r.Ring.Do(ctx, op)
	if op.Kind != node.OpProgram || !isRename(op.Value) {
		return result, err
	}
	<-ctx.Done()
	return node.Result{}, fmt.Errorf("%w: %w", node.ErrUnknown, ctx.Err())
}

// fullProbe is a ring that has no space for the first request for the outcome of a write.
type fullProbe struct {
	door.Ring
	probed atomic.Bool
}

func (r *fullProbe) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Kind == node.OpPut && op.Retry && !r.probed.Load() {
		r.probed.Store(true)
		return node.Result{}, node.ErrStoreFull
	}
	return r.Ring.Do(ctx, op)
}

// Whatever becomes of the owner's batch or its response, the value keeps a name. It has both only after UNKNOWN.
func TestRenameSurvivesItsOwner(t *testing.T) {
	const renamed, unchanged, copied = "*2 $-1 $3 new", "*2 $3 new $3 old", "*2 $3 new $3 new"
	for _, test := range []struct {
		name        string
		failure     error // of the first batch, after it has written the copy
		old, silent bool
		full        bool // see fullProbe
		reply, want string
	}{
		{name: "runs again", failure: node.ErrCondition, reply: "+OK", want: renamed},
		{name: "fails", failure: node.ErrStoreFull, reply: "-OOM", want: unchanged},
		{name: "fails silently", failure: node.ErrStoreFull, silent: true, reply: "-UNKNOWN", want: copied},
		{name: "succeeds silently", silent: true, reply: "-UNKNOWN", want: renamed},
		{name: "fails when full", failure: node.ErrStoreFull, full: true, reply: "-UNKNOWN", want: copied},
		{name: "succeeds silently when full", silent: true, full: true, reply: "-UNKNOWN", want: renamed},
		{name: "earlier release", old: true, reply: "+OK", want: renamed},
		{name: "never copies", old: true, silent: true, reply: "-UNAVAILABLE", want: unchanged},
	} {
		inBubble(t, func(t *testing.T) {
			p := doortest.New(t)
			var via door.Ring = p
			if test.silent {
				via = hangingRename{via}
			}
			if test.full {
				via = &fullProbe{Ring: via}
			}
			d := newDoor(t, p, Config{Keys: door.NewKeys(via)})
			c, run := d.talk(t), d.Runner(nil)
			if test.old {
				run = program.NewRunner(d.runnerConfig()).Run
			}
			var once sync.Once
			p.Core.SetRunner(func(tag node.Tag, programs [][]byte) (node.Batch, error) {
				batch, err := run(tag, programs)
				if test.failure != nil && isRename(programs[0]) {
					once.Do(func() { batch, err = node.Batch{}, test.failure })
				}
				return batch, err
			}, nil)
			c.ask("mset", "from", "new", "to", "old")
			reply := c.sendWithin(time.Second, "rename from to")
			time.Sleep(lateWrites)
			if got := c.ask("mget", "from", "to"); got != test.want || !strings.HasPrefix(reply, test.reply) {
				t.Errorf("%s: got %s after %q, want %s after %s", test.name, got, reply, test.want, test.reply)
			}
		})
	}
}
