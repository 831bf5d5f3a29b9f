package peers

import (
	"context"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/self"
)

// Assemble waits until expect servers have found each other to bootstrap a new ring; see node.Assembly.Gather. Every
// server must call it with the same expect, and with seed addresses that together connect all of them. Each gets the
// same cluster ID and the same members, to pass to node.Process.Bootstrap.
//
// The Server must already be serving, because the other servers call it. If progress is not nil, it is called whenever
// the number of known servers changes.
func Assemble(
	ctx context.Context, local *self.Local, peers *Peers, seeds func(context.Context) []string, expect int, progress func(known int),
) (members []ring.Ref, cluster node.ClusterID, err error) {
	a := node.NewAssembly(node.Candidate{Process: local.Identity, Addr: local.Addr}, expect)
	local.Announce(a)
	rt := node.NewLive()
	defer rt.Close()
	return a.Gather(ctx, rt, local.Config.RingTimeout, peers.Hello, seeds, func(known, _ int) {
		if progress != nil {
			progress(known)
		}
	})
}
