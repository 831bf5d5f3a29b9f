package host

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/snapshot/lastsave"
	"github.com/chordkv/chord/node"
)

// lastSnapshot returns the time of the ring's last snapshot, or the zero time if it has none.
func (p *process) lastSnapshot(ctx context.Context) (time.Time, error) {
	cluster, joined := p.local.Cluster()
	if !joined {
		return time.Time{}, node.ErrNotReady
	}
	return lastsave.Read(ctx, p.localClient, cluster.String())
}
