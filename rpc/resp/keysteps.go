package resp

import (
	"cmp"
	"context"
	"sync/atomic"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// keySteps is the steps of one pipeline on one key. They are applied as a single read-modify-write.
type keySteps struct {
	key      []byte
	watch    *watched // if set, the key must still have this version
	steps    []*step
	blocking bool // it is a blocking pop, which has a long deadline
	reply    redis.Reply
	sent     int // bytes of reply that were already copied to the session
	result   node.Result
	modified bool // the steps may have changed the key
	done     bool // a txn has run the steps
	err      error

	ctx        context.Context
	replyBytes *atomic.Int64    // shared by all groups of the pipeline
	batch      chan *writeBatch // receives the group's batch when the group must lead it, or when the batch is done
}

// maxReplyBytes limits the replies to one pipeline. A change that would exceed it is not applied.
const maxReplyBytes = 32 << 20

// errSlow is the reply when changes to large collections together take longer than the command timeout.
const errSlow redis.Error = "ERR the commands took too long and nothing was applied; send fewer at a time"

// run reads the key, applies the steps and writes the result. It sets g.err and g.result.
func (g *keySteps) run(ctx context.Context, d *Door, replyBytes *atomic.Int64) {
	g.replyBytes = replyBytes
	mayShare := d.keys.Changes(ctx, g.key) // otherwise a shared write would give it the permissions of other clients
	g.err = quota.Do(ctx, func(ctx context.Context) error {
		g.ctx, g.err = ctx, nil
		// A batch charges its pages to one member, so a refusal need not apply to the others.
		if !mayShare || g.share(d) && quota.Refused(g.err) {
			g.err = nil
			alone := writeBatch{members: []*keySteps{g}}
			alone.write(ctx, d)
		}
		if quota.Refused(g.err) {
			mayShare = false
			g.replyBytes.Add(-int64(len(g.reply.Out)))
			g.reply.Free()
		}
		return g.err
	})
}

// share runs the steps in the next batch of their key. It reports whether that batch had other members.
func (g *keySteps) share(d *Door) bool {
	c, err := d.batches.enter(g)
	if err != nil {
		g.err = err
		return false
	}
	if c.members[0] == g {
		c.lead(d)
	}
	c.panics.Check()
	return len(c.members) > 1
}

// runSeparately runs each step as its own write, after a full store has refused the steps together. The store may admit
// some of them, such as a pop that was pipelined with a push. Each step gets a new group with its own outcome.
func (g *keySteps) runSeparately(ctx context.Context, s *session) {
	if len(g.steps) == 1 {
		return
	}
	g.replyBytes.Add(-int64(len(g.reply.Out)))
	for _, st := range g.steps {
		st.group = &keySteps{key: g.key, steps: []*step{st}, reply: s.newReply()}
		if st.group.run(ctx, s.door, g.replyBytes); st.group.err == nil {
			s.replicas = int16(st.group.result.Acks - 1)
		}
	}
}

// apply applies all steps to the value.
func (g *keySteps) apply(v *redis.Value) error {
	g.replyBytes.Add(-int64(len(g.reply.Out)))
	g.reply.Out = g.reply.Out[:0]
	for _, st := range g.steps {
		if g.ctx.Err() != nil {
			return errSlow
		}
		from := len(g.reply.Out)
		st.do(v, &g.reply)
		if err := cmp.Or(v.Err(), g.reply.Err()); err != nil {
			g.reply.Truncate(from)
			return err
		}
		st.end = len(g.reply.Out)
		if g.replyBytes.Add(int64(st.end-from)) > maxReplyBytes {
			return door.ErrTooMuch
		}
	}
	g.modified = v.Modified()
	return nil
}
