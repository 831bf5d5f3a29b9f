package peers

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/rpc/internal/self"
)

// maxLateWarnings limits the RPCs of one call of Late. If all servers of a large ring warned all others, the warnings
// would add to the overload.
const maxLateWarnings = 8

// Late implements self.Links. The connected peers take turns if there are too many.
func (rs *routes) Late(grace time.Duration) {
	addrs := slices.DeleteFunc(rs.peers.addrs(), func(addr string) bool { return !rs.peers.Connected(addr) })
	slices.Sort(addrs)
	ctx := metadata.AppendToOutgoingContext(rs.life, self.LateKey, grace.String())
	for range min(len(addrs), maxLateWarnings) {
		addr := addrs[rs.lateWarnings.Add(1)%uint64(len(addrs))]
		rs.start(func() { _, _ = rs.peers.Hello(ctx, addr) }) // the next warning replaces one that fails
	}
}

// withGrace makes an RPC a warning too, if this server runs late. The peers that it is calling thus learn of that first.
func (p *Peers) withGrace(ctx context.Context) context.Context {
	if grace := self.LatenessOf(p.local).Grace(""); grace >= lateness.MinWarning {
		return metadata.AppendToOutgoingContext(ctx, self.LateKey, grace.String())
	}
	return ctx
}

// PeerLate implements self.Links.
func (rs *routes) PeerLate(addr string, grace time.Duration) {
	if rs.peers.find(addr) != nil { // in a plaintext ring, a caller can name any address
		self.LatenessOf(rs.peers.local).Hear(addr, grace)
	}
}

// Grace implements reach.Network.
func (rs *routes) Grace(addr string) time.Duration {
	return self.LatenessOf(rs.peers.local).Grace(addr)
}
