package main

import (
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// A context lists several servers of its ring, so that it still works after the server used for the login is removed.
const (
	maxKnown     = 5
	refreshEvery = 24 * time.Hour
)

// refreshContext updates the server list of the context that a command has used. It does so after a login, once a day,
// and when a listed server was unreachable. Errors are ignored, because the command has already succeeded.
func (a *app) refreshContext(ctx context.Context) {
	if a.identity == nil || a.identity.Name == "" || time.Since(a.identity.Learned) < refreshEvery && !slices.ContainsFunc(a.identity.Servers, a.wasUnreachable) {
		return
	}
	if a.offline.Load() { // the other peers are silent, but have not left
		return
	}
	ctx, cancel := context.WithTimeout(ctx, a.refreshTimeout)
	defer cancel()
	known := slices.DeleteFunc(a.candidateServers(ctx), network.IsGuest) // a client cannot enter the ring through a guest
	answers := make([]rpc.Hello, len(known))
	var asked sync.WaitGroup
	for i, addr := range known {
		asked.Go(func() { answers[i], _ = a.hello(ctx, addr) })
	}
	asked.Wait()
	var alive []string
	met := make(map[node.Identity]bool)
	for i, hello := range answers {
		if hello.Addr != "" && !met[hello.Process] && len(alive) < maxKnown {
			met[hello.Process] = true // which may have two addresses
			alive = append(alive, known[i])
		}
	}
	if len(alive) < 2 { // else those that are silent would be in the way
		for _, addr := range a.identity.Servers {
			if !slices.Contains(alive, addr) {
				alive = append(alive, addr)
			}
		}
	}
	_ = a.contexts.Learn(a.identity, alive)
}

// candidateServers returns the context's addresses, plus those around a random position on the ring.
func (a *app) candidateServers(ctx context.Context) []string {
	known := slices.Clone(a.identity.Servers)
	c, err := a.dialServers(known...)
	if err != nil {
		return known
	}
	defer c.Close()
	var somewhere ring.ID
	rand.Read(somewhere[:]) // never fails
	t, err := c.Lookup(ctx, somewhere, nil)
	if err != nil {
		return known
	}
	for _, n := range slices.Concat([]ring.Ref{t.Owner.Self, t.Owner.Pred}, t.Owner.Succs) {
		if len(known) < 2*maxKnown && !slices.Contains(known, n.Addr) {
			known = append(known, n.Addr)
		}
	}
	return known
}

// hello asks the process at an address who it is.
func (a *app) hello(ctx context.Context, addr string) (rpc.Hello, error) {
	c, err := a.dialServers(addr)
	if err != nil {
		return rpc.Hello{}, err
	}
	defer c.Close()
	return c.Hello(ctx)
}

// wasUnreachable reports whether the command has failed to reach a server.
func (a *app) wasUnreachable(addr string) bool {
	return slices.ContainsFunc(a.dialed, func(c client) bool { return slices.Contains(c.Silent(), addr) })
}
