package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// duplicateEvidence says where and when a server with this one's identity has responded; see datadir.Dir.MarkDuplicate.
type duplicateEvidence string

func (e duplicateEvidence) Error() string { return string(e) }

// enterUnlessDuplicate runs a Joiner until it ends, or until a handshake reveals a server with the same identity.
func (m *member) enterUnlessDuplicate(ctx context.Context, joiner *node.Joiner) error {
	if !m.data.OnDisk() {
		return joiner.Enter(ctx)
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	watch := duplicateWatch{m, abort}
	joiner.Around = watch
	watch.greetFormerAddr(ctx)
	err := ctx.Err()
	if err == nil {
		err = joiner.Enter(ctx)
	}
	var found duplicateEvidence
	if !errors.As(context.Cause(ctx), &found) {
		return err
	}
	return m.data.MarkDuplicate(string(found))
}

// duplicateWatch is the node.Surroundings of a server that is starting. Its only evidence is the response of a live
// process, because routing tables and gossip also remember this server's former addresses.
type duplicateWatch struct {
	*member
	abort context.CancelCauseFunc
}

// Look adds the address at which the previous attempt to join has found this server's ring position taken.
func (w duplicateWatch) Look(ctx context.Context) node.Lookout {
	l := w.member.Look(ctx)
	var taken *node.TakenError
	if why := w.standing.why.Load(); why != nil && errors.As(*why, &taken) && !slices.Contains(l.Addrs, taken.Addr) {
		l.Addrs = append(slices.Clip(l.Addrs), taken.Addr)
	}
	return l
}

// Hello implements node.Surroundings.
func (w duplicateWatch) Hello(ctx context.Context, addr string) (rpc.Hello, error) {
	h, err := w.member.Hello(ctx, addr)
	if err == nil {
		w.judge(addr, h)
	}
	return h, err
}

// formerAddrTimeout limits how long a lone server that has moved waits for its former address, which may drop packets.
const formerAddrTimeout = 2 * time.Second

// greetFormerAddr looks for the original of a lone server, which has no peers that could lead to it. It calls as a
// client, because another ring may have the address by now, and would report a server's handshake as a second ring.
func (w duplicateWatch) greetFormerAddr(ctx context.Context) {
	addr := w.data.FormerAddr()
	if addr == "" || addr == w.local.Addr || len(w.data.Peers()) > 0 {
		return
	}
	cfg := rpc.DefaultClientConfig(addr)
	cfg.BackoffMin, cfg.BackoffMax = time.Millisecond, time.Millisecond // a refused connection must not delay the start
	if guard := w.encryption.guard; guard != nil {
		cfg.Access = guard.Certificates().Pass()
	}
	client, err := rpc.NewClient(cfg)
	if err != nil {
		return
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, formerAddrTimeout)
	defer cancel()
	if h, err := client.Hello(ctx); err == nil {
		w.judge(addr, h)
	}
}

// judge aborts the start if the response from addr comes from another process with this server's identity.
func (w duplicateWatch) judge(addr string, h rpc.Hello) {
	cluster, known := w.data.Cluster()
	sameRing := known && h.Cluster == cluster || !known && h.Member // the copy may be older than the original's first join
	sameIdentity := sameRing && h.Process.Process == w.local.Identity.Process
	// A seed can be another name of this server, and a copy can advertise the address of its original.
	otherProcess := h.Addr != w.local.Addr || h.Member
	if sameIdentity && otherProcess && !w.core.Ready() {
		w.abort(duplicateEvidence(fmt.Sprintf("it responded from %s at %s", addr, time.Now().UTC().Format(time.RFC3339))))
	}
}
