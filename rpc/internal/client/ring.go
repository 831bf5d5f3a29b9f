package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/ring"
)

// Member is a virtual node found by Client.Ring.
type Member struct {
	Node ring.Ref
	View ring.View     // the node's neighbors; zero if it did not respond
	RTT  time.Duration // round-trip time
	Err  error         // why the node did not respond
}

// maxRingMembers is the number of virtual nodes after which Client.Ring gives up.
const maxRingMembers = 1 << 20

// Ring lists the virtual nodes of the ring, sorted clockwise from the lowest ID. It reads the neighbors of one node,
// then the neighbors of those nodes, and so on, until it has contacted every node once. A node that does not respond is
// included in the result, with Err set.
//
// If progress is not nil, Ring calls it after each response with the number of nodes contacted and the number
// discovered so far.
func (c *Client) Ring(ctx context.Context, progress func(asked, known int)) ([]Member, error) {
	start := time.Now()
	hello, err := c.enter(ctx)
	if err != nil {
		return nil, err
	}
	var (
		known   = make(map[ring.Ref]bool)
		queue   []ring.Ref
		members []Member
		answers = make(chan Member, fanOut)
		pending int
	)
	add := func(refs ...ring.Ref) {
		for _, r := range refs {
			if !known[r] {
				known[r] = true
				queue = append(queue, r)
			}
		}
	}
	add(hello.Nodes...)
	for len(queue) > 0 || pending > 0 {
		for ; len(queue) > 0 && pending < fanOut; pending++ {
			n := queue[0]
			queue = queue[1:]
			go func() {
				asked := time.Now()
				view, err := c.askNeighbors(ctx, n)
				answers <- Member{Node: n, View: view, RTT: time.Since(asked), Err: err}
			}()
		}
		m := <-answers
		pending--
		members = append(members, m)
		if m.Err == nil && len(known) <= maxRingMembers && ctx.Err() == nil {
			add(append(m.View.Succs, m.View.Pred)...)
		}
		if progress != nil {
			progress(len(members), len(known))
		}
	}
	err = ctx.Err()
	if err == nil && len(known) > maxRingMembers {
		err = fmt.Errorf("the ring is too large to list: it has more than %d virtual nodes", maxRingMembers)
	}
	if err != nil {
		return members, &OpError{Op: "list the ring's virtual nodes", Elapsed: time.Since(start), Retryable: true, Err: err}
	}
	return sortMembers(members), nil
}

// sortMembers sorts members by ID, and removes stale duplicates. After a virtual node has restarted at a new address,
// some neighbors still list the old one. If the node responded at one address, the addresses that failed are dropped.
func sortMembers(members []Member) []Member {
	slices.SortFunc(members, func(a, b Member) int {
		return cmp.Or(a.Node.ID.Compare(b.Node.ID), cmp.Compare(failed(a), failed(b)), cmp.Compare(a.Node.Addr, b.Node.Addr))
	})
	return slices.CompactFunc(members, func(next, kept Member) bool {
		return next.Node.ID == kept.Node.ID && next.Err != nil && kept.Err == nil
	})
}

// failed returns a sort key that puts the members that responded first.
func failed(m Member) int {
	if m.Err != nil {
		return 1
	}
	return 0
}
