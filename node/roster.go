package node

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/ring"
)

// This file keeps a peer's entry in the owner.Roster up to date. A missing entry only makes forced elections rarer.

// enroll enters a peer that works offline in the Roster of its cluster, as soon as it has other peers and a quorum. The
// key names the cluster, because snapshots carry it into other rings.
func (p *Process) enroll(cluster ClusterID) {
	if !p.env.Config.WorkOffline || p.owner == nil {
		return
	}
	key := []byte(keyspace.RosterPrefix + cluster.String())
	p.owner.RosterKey.Store(&key)
	const again = time.Hour // A forced election can lose the entry.
	p.env.Every(p.env.Config.RingTimeout, func(ctx context.Context) time.Duration {
		if p.Alone() || p.updateRoster(ctx, key, false, p.Do) != nil {
			return p.env.Config.HealInterval / 5
		}
		return again
	})
}

// strikeOff records that a peer has left for good. It is no member any more, so it needs another server to find the owner.
func (p *Process) strikeOff(ctx context.Context) {
	if p.owner == nil || p.owner.RosterKey.Load() == nil {
		return
	}
	key := *p.owner.RosterKey.Load()
	ctx, cancel := p.env.Runtime.WithTimeout(ctx, p.env.Config.SuspectTime)
	defer cancel()
	var vias []ring.Ref
	for _, n := range p.ring.Nodes[0].Snap.Load().Neighbors() {
		if n.Addr != p.env.Address {
			vias = append(vias, ring.Ref{Addr: n.Addr})
		}
	}
	// Bound: the loop ends with ctx.
	for i := 0; len(vias) > 0; i++ {
		found, err := p.ring.Locate(ctx, p.env.Placement().Of(key), vias[i%len(vias)])
		if err == nil {
			err = p.updateRoster(ctx, key, true, func(ctx context.Context, op Op) (Result, error) { return p.env.Peers.Do(ctx, found.Self, op) })
		}
		if err == nil || p.env.Runtime.Sleep(ctx, p.env.Config.RingTimeout/4) != nil {
			return
		}
	}
}

// Departed returns the addresses of the peers that have left for good.
func (i internals) Departed() []string {
	if i.p.owner == nil {
		return nil
	}
	return i.p.owner.Departed()
}

// updateRoster makes one attempt to store this peer's address and state.
func (p *Process) updateRoster(ctx context.Context, key []byte, left bool, do func(context.Context, Op) (Result, error)) error {
	ctx, cancel := p.env.Runtime.WithTimeout(ctx, p.env.Config.ReplicaTimeout)
	defer cancel()
	was, err := do(ctx, Op{Kind: OpGet, Key: key})
	if err != nil {
		return err
	}
	put := Op{Kind: OpPut, Key: key, Value: owner.ParseRoster(was.Value).Enter(p.replica.ID(), p.env.Address, left), If: IfAbsent}
	if was.Found {
		put.If, put.Version = IfVersion, was.Version
	}
	if put.Value != nil {
		_, err = do(ctx, put)
	}
	return err
}
