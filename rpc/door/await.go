package door

import (
	"context"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/redis/quota"
)

// maxReadAhead is how many bytes a client may send after a blocking command without delaying the detection of its
// disconnect.
const maxReadAhead = 1 << 20

// await runs a blocking command (see Run.Wait). Another goroutine keeps reading meanwhile, to notice if the client
// disconnects. If the client sends more than maxReadAhead bytes, a disconnect is only noticed when the reply is
// written. await reports whether the connection stays open.
func (c *conn) await(wait func(ctx context.Context) (reply []byte)) bool {
	ctx, gone := context.WithCancel(c.account.Attach(c.life))
	defer gone()
	c.blocked.Store(true)
	defer c.blocked.Store(false)
	var reader sync.WaitGroup
	defer func() {
		_ = c.SetReadDeadline(time.Unix(1, 0)) // a connection that is closed does not mind
		reader.Wait()
		c.wait(time.Time{})
	}()
	reader.Go(func() {
		for c.in == nil || len(c.in.bytes) < cap(c.in.bytes) || cap(c.in.bytes) < maxReadAhead && c.grow() == nil {
			if c.readSome() != nil {
				gone()
				return
			}
		}
	})
	reply := wait(ctx)
	quota.From(ctx).Force(cap(reply)) // so that it counts as unread
	c.replies.send(&buffer{bytes: reply, ended: c.account.Settle(cap(reply))})
	return ctx.Err() == nil
}
