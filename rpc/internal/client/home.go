package client

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// In a ring with node.Config.WorkOffline, a client sends all operations to one peer, its home, and none directly to an
// owner. Only the home knows the writes that it has accepted offline, and an owner may be asleep. The home is the first
// configured server that works.

// home is a Client's state for such a ring.
type home struct {
	enabled    atomic.Bool            // a configured server has the setting
	quorumOnly atomic.Bool            // see contract.Client.RequireQuorum
	standIn    atomic.Pointer[string] // the server that the last search has found, or nil
}

func worksOffline(h *node.Hello) bool { return h.PeerSettings != nil && h.PeerSettings.WorkOffline }

// notReady reports whether err comes from a running server that is starting or stopping.
func notReady(err error) bool {
	var remote *wire.RemoteError
	return errors.As(err, &remote) && errors.Is(err, node.ErrNotReady)
}

// RequireQuorum implements contract.Client.
func (c internals) RequireQuorum() { c.home.quorumOnly.Store(true) }

func (c *Client) requiresQuorum(ctx context.Context) bool {
	return c.home.quorumOnly.Load() || forced.QuorumRequired(ctx)
}

// awaitEarlier gives the servers before the one that has answered the first Hello a moment to answer too. Otherwise the
// fastest server would become the home, and two clients with the same settings could miss each other's writes.
func awaitEarlier(first int, done []bool, answers <-chan int) {
	patience := time.After(hedgeDelay)
	for slices.Contains(done[:first], false) {
		select {
		case i := <-answers:
			done[i] = true
		case <-patience:
			return
		}
	}
}

// chooseHome sets a.home. It chooses a server that is not known to work only after a Hello, because a write that is sent
// to a sleeping peer has an unknown outcome, and no peer accepts its retry offline.
func (a *attempts) chooseHome(ctx context.Context) {
	c := a.c
	list := c.servers.snap.Load()
	candidates := list.all[:list.configured:list.configured]
	if addr := c.home.standIn.Load(); addr != nil && list.byAddr[*addr] != nil {
		candidates = append(candidates, list.byAddr[*addr])
	}
	if here := c.cfg.Here; here != nil && a.worthTrying(list.byAddr[here.Addr]) {
		a.home = list.byAddr[here.Addr]
		return
	}
	var preferred []string
	for _, s := range candidates {
		if len(a.tried) == 0 && s.failures.Load() == 0 && s.lastAnswer.Load() != 0 {
			a.home = s
			return
		}
		preferred = append(preferred, s.addr)
	}

	// The search is short, because a home that has just restarted soon works offline. Its Hellos continue afterward.
	ctx, cancel := context.WithTimeout(ctx, c.cfg.AttemptTimeout/2)
	defer cancel()
	addr := a.responsive(ctx, preferred...)
	switch found := c.servers.get(addr); {
	case found != nil:
		a.home = found
		c.home.standIn.Store(&addr)
	case a.home != nil && a.home.failures.Load() == 0: // it is not ready, but no other server responds
		a.tried = a.tried[:0]
	default:
		a.home = c.servers.pick(a.tried)
	}
}

// remedyAtHome adapts the remedy for a failed attempt, so that the operation stays with a home that is running.
func (a *attempts) remedyAtHome(ctx context.Context, r remedy, err error) remedy {
	switch {
	case r == tryLater && errors.Is(err, node.ErrMinority) && a.mayWorkOffline(ctx):
		return tryAgain
	case r == tryElsewhere && notReady(err) && a.home.configured && a.c.servers.snap.Load().configured == 1:
		// The client's own peer will serve within seconds. Another peer lacks its offline writes, and may accept new ones
		// that the client would then miss.
		return tryAgain
	case r != tryElsewhere || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, wire.ErrNotSent):
		return r
	}
	// The attempt may have timed out only because the home was waiting for a silent owner.
	ctx, cancel := context.WithTimeout(ctx, min(hedgeDelay, time.Until(a.deadline)))
	defer cancel()
	if _, err := a.c.askHello(ctx, a.home.addr); err != nil {
		return r
	}
	return tryAgain
}

// mayWorkOffline reports whether the home will probably serve the operation once it has given up on its quorum.
func (a *attempts) mayWorkOffline(ctx context.Context) bool {
	op := &a.op
	plainWrite := (op.Kind == node.OpPut || op.Kind == node.OpDelete) && !op.Conditional() && !op.Retry && !a.failures.Unknown()
	return a.home != nil && (op.Kind == node.OpGet || plainWrite) && op.Level != node.LevelAll && !a.c.requiresQuorum(ctx)
}

// acceptOffline returns a result that a peer has served by itself, or an error if the caller needs a quorum. A write has
// been applied, so it is too late to refuse its result.
func (a *attempts) acceptOffline(ctx context.Context, s *server, r node.Result) (node.Result, error) {
	if a.op.Kind == node.OpGet && a.c.requiresQuorum(ctx) {
		return node.Result{}, a.failed(errOffline(s.addr), true)
	}
	a.c.reportOffline(s.addr)
	return r, nil
}

func errOffline(addr string) error {
	return errlike.New(forced.ErrOffline, "the peer at %s works offline, but this operation needs a quorum", addr)
}

func (c *Client) reportOffline(addr string) {
	if c.cfg.OnOffline != nil {
		c.cfg.OnOffline(addr)
	}
}
