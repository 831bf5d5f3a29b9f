package client

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
)

// hedgeDelay is how long firstResponder waits for one server before it also asks the next.
const hedgeDelay = 250 * time.Millisecond

// greeted is the outcome of a Hello.
type greeted struct {
	addr  string
	hello node.Hello
	took  time.Duration
	err   error
}

// firstResponder sends a Hello to one server after another, except for those in tried, until one responds. The preferred
// addresses go first, and the others in the order of pick. The calls overlap, because a few silent servers would
// otherwise use up an operation's timeout.
//
// It returns the finished calls, of which only the last can have succeeded. The other calls continue in the background,
// so that the client finds out which servers are down.
func (c *Client) firstResponder(ctx context.Context, tried []string, preferred ...string) (finished []greeted) {
	tried = slices.Clone(tried)
	answers, over := make(chan greeted), make(chan struct{})
	defer close(over)
	// Bound: each server is asked once, and each call has a timeout.
	for pending := 0; ; {
		addr := c.servers.pick(tried).addr
		if i := slices.IndexFunc(preferred, func(addr string) bool { return !slices.Contains(tried, addr) }); i >= 0 {
			addr = preferred[i]
		}
		if !slices.Contains(tried, addr) {
			tried = append(tried, addr)
			pending++
			go func() {
				began := time.Now()
				hello, err := c.askHello(c.ctx, addr)
				select {
				case answers <- greeted{addr, hello, time.Since(began), err}:
				case <-over:
				}
			}()
		}
		if pending == 0 {
			return finished
		}
		select {
		case g := <-answers:
			pending--
			finished = append(finished, g)
			if g.err == nil {
				return finished
			}
		case <-time.After(hedgeDelay):
		case <-ctx.Done():
			return finished
		}
	}
}
