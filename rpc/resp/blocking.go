package resp

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/rpc/door"
)

// blockedCommand is a blocking command in progress.
type blockedCommand struct {
	*redis.Blocking
	began  time.Time
	busy   time.Duration // spent on attempts, as opposed to waiting
	failed door.Failure
}

// wait schedules a blocking command. It runs after the replies to earlier commands have been sent.
func (s *session) wait(cmd *command, args [][]byte) {
	b, err := cmd.ParseBlocking(copied(args[cmd.Keys.First:]))
	if err == nil {
		for _, key := range b.Keys {
			err = cmp.Or(err, s.checkKey(key))
		}
	}
	if err != nil {
		s.pipeline.addError(err)
		return
	}
	if b.NoWait && len(b.Keys) == 1 {
		s.pipeline.add(s, cmd, args)
		return
	}
	c := &blockedCommand{Blocking: b, began: time.Now()}
	s.waits = func(ctx context.Context) []byte {
		s.await(s.visitor.Context(ctx), c)
		s.door.stats.commands.Add(1)
		cmd.count(c.busy, c.failed, s.Out)
		s.suppress(0)
		reply := s.Out
		s.Reply = s.newReply()
		return reply
	}
}

// await tries each key in order. If all are empty, the client joins their wait queues and tries again whenever it is
// woken. await writes no reply if the client disconnects or the server stops.
func (s *session) await(ctx context.Context, c *blockedCommand) {
	queues, names := &s.door.waitQueues, make([]string, len(c.Keys))
	for i, key := range c.Keys {
		names[i] = s.prefix() + string(key)
		take := c.takes(key)
		if !c.NoWait && queues.busy(names[i], c.Form) { // earlier clients go first, so only check the type
			take = c.Check
		}
		if s.tryKey(ctx, c, names[i], take) {
			return
		}
	}
	if c.NoWait {
		s.NullArray()
		return
	}
	var late <-chan time.Time
	if c.Timeout > 0 {
		late = time.After(c.Timeout - time.Since(c.began))
	}
	w, err := queues.join(names, c.Form)
	defer queues.leave(w)
	for err == nil {
		s.releaseMemory()
		select {
		case <-ctx.Done():
			return
		case <-late:
			s.NullArray()
			return
		case <-w.wake:
		}
		var ready []int
		ready, err = queues.turn(w)
		for _, i := range ready {
			if s.tryKey(ctx, c, names[i], c.takes(c.Keys[i])) {
				return
			}
		}
	}
	s.Fail(failureOf(err))
}

// takes returns the change for one key, or nil if the command moves an element to another key.
func (c *blockedCommand) takes(key []byte) redis.Change {
	if c.Move != nil {
		return nil
	}
	return c.Take(key)
}

// popTimeout is how long a blocking pop waits for the outcome of its write. It is much longer than the timeout of other
// commands, because the client is prepared to wait and giving up could lose the element.
const popTimeout = 30 * time.Second

// tryKey makes one attempt on one key. It reports whether the command is finished, because there is a reply or the
// client has disconnected.
//
// A popped element is neither lost nor delivered twice. The pop is one write that is conditional on the version that
// was read, so only one of the clients that saw the element gets it, on whichever server. If the owner dies before it
// responds, the write is retried with the same request ID until the next owner reports its outcome. Neither the
// client's timeout nor a shutdown interrupts that. As in Redis, an element is lost only if this server or the
// connection fails while the reply is in flight.
//
// The client gets UNKNOWN in two cases: no owner responds within popTimeout, or no replica remembers whether the write
// was applied.
func (s *session) tryKey(ctx context.Context, c *blockedCommand, key string, take redis.Change) bool {
	if ctx.Err() != nil {
		return true
	}
	began, client := time.Now(), ctx
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), popTimeout)
	defer cancel()
	if take == nil {
		return s.tryMove(ctx, client, c, key)
	}
	still := func(v *redis.Value, w *redis.Reply) {
		if client.Err() == nil { // do not pop for a client that has disconnected
			take(v, w)
		}
	}
	g := keySteps{key: []byte(key), steps: []*step{{do: still}}, reply: s.newReply(), blocking: true}
	g.run(ctx, s.door, new(atomic.Int64))
	c.busy += time.Since(began)
	if g.err != nil {
		c.failed = door.FailureOf(g.err)
		s.Fail(failureOf(g.err))
		return true
	}
	s.Append(g.reply.Out)
	return len(g.reply.Out) > 0
}

// tryMove is tryKey for a command that moves an element to another key.
func (s *session) tryMove(ctx, client context.Context, c *blockedCommand, from string) bool {
	began, w := time.Now(), redis.Reply{RESP3: s.RESP3}
	keys := [][]byte{[]byte(from)}
	if to := append([]byte(s.prefix()), c.Destination...); string(to) != from {
		keys = append(keys, to)
	}
	_, err := s.door.transact(ctx, keys, func(values []*redis.Value) error {
		if w.Out = w.Out[:0]; client.Err() == nil {
			c.Move([]*redis.Value{values[0], values[len(values)-1]}, &w)
		}
		return nil
	})
	c.busy += time.Since(began)
	if err != nil {
		c.failed = door.FailureOf(err)
		s.Fail(failureOf(err))
		return true
	}
	s.Append(w.Out)
	return len(w.Out) > 0
}
