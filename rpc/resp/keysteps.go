package resp

import (
	"context"
	"sync/atomic"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// keySteps is the steps on a key that are one change.
type keySteps struct {
	key      []byte
	watch    *watched // as it has to be
	steps    []*step
	blocking bool // it may wait for long
	reply    redis.Reply
	sent     int // bytes of the reply that the client has already
	result   node.Result
	err      error

	ctx        context.Context
	replyBytes *atomic.Int64    // bytes of all replies of the pipeline
	batch      chan *writeBatch // gets the crowd that the joint is in: when it is to lead it, or when it is carried out
}

// maxReplyBytes is how many bytes the replies of a pipeline may have: the change that has more is not made.
const maxReplyBytes = 32 << 20

// errSlow is the answer to changes of large collections that take longer together than a command may.
const errSlow redis.Error = "ERR these commands take too long together; nothing was applied: send fewer at a time"

// run reads the key, asks all steps what they do, and writes what they leave. said is what all joints of the pipeline
// reply.
func (g *keySteps) run(ctx context.Context, d *Door, replyBytes *atomic.Int64) {
	g.ctx, g.replyBytes = ctx, replyBytes
	if !d.keys.Changes(ctx, g.key) { // together with others it could do more than it may
		alone := writeBatch{members: []*keySteps{g}}
		alone.write(ctx, d)
		return
	}
	c, err := d.batches.enter(g)
	if err != nil {
		g.err = err
		return
	}
	if c.members[0] == g {
		c.lead(d)
	}
	c.panics.Check()
}

// apply asks all steps what they do to the value.
func (g *keySteps) apply(v *redis.Value) error {
	g.replyBytes.Add(-int64(len(g.reply.Out)))
	g.reply.Out = g.reply.Out[:0]
	for _, st := range g.steps {
		if g.ctx.Err() != nil {
			return errSlow
		}
		from := len(g.reply.Out)
		if st.do(v, &g.reply); v.Err() != nil {
			return v.Err()
		}
		st.end = len(g.reply.Out)
		if g.replyBytes.Add(int64(st.end-from)) > maxReplyBytes {
			return door.ErrTooMuch
		}
	}
	return nil
}
