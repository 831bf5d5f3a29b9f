package client

import (
	"context"
	"sync"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// A new client knows no owners, so it would send all the operations of a large DoAll to one server. In a large ring, that
// server would have to connect to every other at once, and to look up every key range. The client therefore first reads
// the owners from successor lists, of which one covers as many key ranges as it is long.

const (
	// manyOps is the size of a DoAll from which that is worthwhile.
	manyOps = 256
	// opsPerList limits the lists that are read, so that a ring that is much larger than the DoAll is not read in full.
	opsPerList = 8
	// manyServers is the number of servers below which one server can easily forward the operations. That is faster over
	// long links, because it has its connections already.
	manyServers = 16
)

// sizeKey holds the number of a DoAll's operations in their context.
type sizeKey struct{}

// prepareMany delays the operations of the client's first large DoAll until it has tried to learn their owners. It
// reports whether the operation may have waited, so that its timeout must begin again. The client must have a Hello.
func (c *Client) prepareMany(ctx context.Context, op *node.Op) (waited bool) {
	ops, _ := ctx.Value(sizeKey{}).(int)
	if ops < manyOps || c.cfg.Here != nil || op.Retry { // the age of a retry counts from its start
		return false
	}
	if first := c.readsOwners.CompareAndSwap(false, true); first {
		c.spawn(func() {
			c.learnOwners(c.ctx, ops/opsPerList)
			close(c.ownersRead)
		})
		// This operation opens the stream meanwhile, so the lists cost no time in a small ring.
		c.shortCalls.Store(0)
		return false
	}
	select {
	case <-c.ownersRead:
	case <-c.ctx.Done():
	case <-ctx.Done():
	}
	return true
}

// learnOwners follows the ring from each virtual node of one server, and reads at most the given number of further
// successor lists. It ignores failures, because any server can forward an operation.
func (c *Client) learnOwners(ctx context.Context, lists int) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout/2)
	defer cancel()
	hello := c.hello.Load()
	if hello == nil || worksOffline(hello) {
		return
	}
	views := c.readViews(ctx, hello.Nodes)
	servers := map[string]bool{}
	for _, view := range views {
		for _, next := range view.Succs {
			servers[next.Addr] = true
		}
	}
	if len(servers) < manyServers {
		return
	}
	// Bound: each round reads at least one of the lists.
	for len(views) > 0 {
		var ends []ring.Ref
		for _, view := range views {
			if end, open := c.learnList(view); open && lists > 0 {
				ends, lists = append(ends, end), lists-1
			}
		}
		views = c.readViews(ctx, ends)
	}
}

// learnList caches the key ranges of a successor list, and returns its last entry. open is false if that was known already.
func (c *Client) learnList(view ring.View) (end ring.Ref, open bool) {
	end = view.Self
	for _, next := range view.Succs {
		open = c.table.lookup(next.ID) == nil
		if open {
			c.table.learn(next, ring.Arc{After: end.ID, Through: next.ID})
		}
		end = next
	}
	return end, open
}

// readViews asks the virtual nodes for their neighbors concurrently. The view of a node that does not respond is zero.
func (c *Client) readViews(ctx context.Context, nodes []ring.Ref) []ring.View {
	views := make([]ring.View, len(nodes))
	var calls sync.WaitGroup
	for i, n := range nodes {
		calls.Go(func() { views[i], _ = c.askNeighbors(ctx, n) })
	}
	calls.Wait()
	return views
}
