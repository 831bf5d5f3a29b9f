package resp

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// blockedCommand is a blocking command in progress.
type blockedCommand struct {
	*redis.Blocking
	began  time.Time
	busy   time.Duration // spent on attempts, as opposed to waiting
	failed door.Failure
}

// wait has the connection carry out a command that may wait, when what came before has its replies.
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
		s.Out = nil
		return reply
	}
}

// await looks at the keys, in their order. If there is nothing, the client stands in line for all of them, and looks
// again when it is called. Without a reply, the client has gone or the process stops.
func (s *session) await(ctx context.Context, c *blockedCommand) {
	queues, names := &s.door.waitQueues, make([]string, len(c.Keys))
	for i, key := range c.Keys {
		names[i] = s.prefix() + string(key)
		take := c.takes(key)
		if !c.NoWait && queues.busy(names[i], c.Form) { // others come first; only what is wrong with the command is said at once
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

// takes returns what the command does to a key; nil if it moves an element to another one.
func (c *blockedCommand) takes(key []byte) redis.Change {
	if c.Move != nil {
		return nil
	}
	return c.Take(key)
}

// popTimeout is how long the ring may take to say whether an element was taken. For other commands, a door has a
// second or two; but here the client has time, and the element is at stake.
const popTimeout = 30 * time.Second

// tryKey carries out a command on one key. It reports whether that was all: there is a reply, or the client has gone.
//
// What is taken is neither lost nor given to two. It is one write, which takes effect only if the key has still the
// version that was read: of all who have seen an element, in whatever process, one gets it, and the others look again.
// If the key's owner dies before it has answered, the write is repeated with its request id until the next owner tells
// whether it has taken effect; neither the client's timeout nor the end of the process cuts that short. So an element
// is lost only with the door or the connection that it was on its way through, as with Redis. One case is left: owners
// remember the latest 16 writes of a key. If there were more, and the repeated one is not among them, they cannot tell
// whether it took effect. Then, or if nobody answers for half a minute, the client is told UNKNOWN.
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
		if client.Err() == nil { // else nobody would get it
			take(v, w)
		}
	}
	g := keySteps{key: []byte(key), steps: []*step{{do: still}}, reply: redis.Reply{RESP3: s.RESP3}, blocking: true}
	g.run(ctx, s.door, new(atomic.Int64))
	c.busy += time.Since(began)
	if g.err != nil {
		c.failed = door.FailureOf(g.err)
		s.Fail(failureOf(g.err))
		return true
	}
	s.Out = append(s.Out, g.reply.Out...)
	return len(g.reply.Out) > 0
}

// tryMove is look for a command that moves an element to another key.
func (s *session) tryMove(ctx, client context.Context, c *blockedCommand, from string) bool {
	began, w := time.Now(), redis.Reply{RESP3: s.RESP3}
	keys := [][]byte{[]byte(from)}
	if to := append([]byte(s.prefix()), c.Destination...); string(to) != from {
		keys = append(keys, to)
	}
	_, err := s.door.transact(ctx, keys, func(values []*redis.Value, _ []node.Result) error {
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
	s.Out = append(s.Out, w.Out...)
	return len(w.Out) > 0
}
