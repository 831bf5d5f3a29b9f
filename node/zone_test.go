package node_test

import (
	"context"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// zonelessNotify is a network whose notifications lack the zone, like those that an election makes for another owner.
type zonelessNotify struct{ *wire }

func (w zonelessNotify) Notify(ctx context.Context, to, from ring.Ref) error {
	from.Zone = 0
	return w.wire.Notify(ctx, to, from)
}

func TestPredecessorHasItsOwnZone(t *testing.T) {
	inCluster(t, 742, node.DefaultConfig(), func(c *cluster) {
		c.peers = func(w *wire) node.Peers { return zonelessNotify{w} }
		servers := c.bootstrap(3, 1)
		p := c.restart(node.Identity{Process: [16]byte{1}, VNodes: 1, Zone: 7}, "10.0.1.1:7400", store.NewMemory())
		if err := p.Join(c.t.Context(), []string{servers[0].addr}); err != nil {
			c.t.Fatal(err)
		}
		c.ideal(time.Minute)
	})
}
