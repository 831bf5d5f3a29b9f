package door

import (
	"context"
	"sync"
	"time"
)

// maxReadAhead is how many bytes a client may send behind a command that waits, and still be missed at once.
const maxReadAhead = 1 << 20

// await carries out what may take any time: see Run.Wait. Meanwhile another task reads on, which is how one hears that
// the client has gone. It reads up to maxReadAhead bytes, so a client that sends more than that behind such a command is
// missed only when it gets the reply. await reports whether the connection goes on.
func (c *conn) await(wait func(ctx context.Context) (reply []byte)) bool {
	ctx, gone := context.WithCancel(c.server.life)
	defer gone()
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
	c.replies.send(&buffer{bytes: reply})
	return ctx.Err() == nil
}
