package host

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// maxWalkTime is how long a joining server may take to learn the positions of the ring's virtual nodes.
const maxWalkTime = 5 * time.Second

func randomID() (id ring.ServerID) {
	_, _ = rand.Read(id[:]) // never fails
	return id
}

// layout returns the model of a ring with the given nodes.
func (c Config) layout(nodes []ring.Ref) *ring.Layout {
	return ring.NewLayout(c.Replicas, c.Successors, nodes)
}

// newServer describes a server with these settings and a provisional ID.
func (c Config) newServer() ring.Server {
	return ring.Server{ID: randomID().Seed(), VNodes: c.VNodes, Zone: ring.ZoneOf(c.Zone)}
}

// firstID returns the ID with which a new server starts. The ID is provisional unless the server starts a ring alone.
func firstID(cfg Config) ring.ServerID {
	if len(cfg.Join) == 0 && cfg.Bootstrap <= 1 {
		return cfg.layout(nil).Join(cfg.newServer()).ID
	}
	return cfg.newServer().ID
}

// founderIDs returns the final IDs of servers that start a ring in this program.
func founderIDs(cfgs []Config, o Options) []ring.ServerID {
	servers, ids := make([]ring.Server, len(cfgs)), make([]ring.ServerID, len(cfgs))
	if o.RandomIDs {
		return ids // see Options.id
	}
	for i, cfg := range cfgs {
		servers[i] = cfg.newServer()
	}
	for i, s := range cfgs[0].layout(nil).Found(servers) {
		ids[i] = s.ID
	}
	return ids
}

// nextID returns the final ID for a server that is added to the Lab. The caller must hold the lock.
func (l *Lab) nextID() ring.ServerID {
	if l.options.RandomIDs {
		return randomID()
	}
	var nodes []ring.Ref
	for _, s := range l.members {
		if s != nil && !s.killed {
			nodes = append(nodes, s.core.Nodes()...)
		}
	}
	cfg := l.settings(0)
	return cfg.layout(nodes).Join(cfg.newServer()).ID
}

// adopt replaces a server that has a provisional ID with one that has the chosen ID. The new server takes over the
// listeners, the store and the secrets, so its ports stay open. Open connections are closed, because a connection of an
// encrypted ring is bound to the certificate that names the old ID. If adopt fails, it releases everything.
func (p *process) adopt(ctx context.Context, chosen *node.ChosenError) (*process, error) {
	cfg, err := p.adoptSettings(chosen) // before the ID is saved, because a server with a final ID adopts nothing
	if err != nil {
		return nil, errors.Join(err, p.release())
	}
	if p.data.dir != nil {
		if err := p.data.dir.SetServerID(chosen.ID); err != nil {
			return nil, errors.Join(fmt.Errorf("cannot save the server ID: %w", err), p.release())
		}
	}
	identity := p.local.Identity
	identity.Process = chosen.ID
	if chosen.Err != nil {
		p.log.Warn().Err(chosen.Err).Stringer("id", identity).
			Msg("could not list the ring's virtual nodes, so this server takes random positions; its share of the keys may be uneven")
	} else {
		p.log.Debug().Stringer("id", identity).Int("servers", chosen.Servers+1).Msg("chose a server ID that keeps the ring even")
	}

	next := newProcess(cfg, p.options)
	next.started = p.started
	p.data.user.Store(next.env)
	next.listener, next.admin.listener = handOver(p.listener), handOver(p.admin.listener)
	p.halt()
	*next.data, next.gossiper.listener = *p.data, p.gossiper.listener
	next.encryption.keys, next.encryption.kept, next.encryption.founded = p.encryption.keys, p.encryption.kept, p.encryption.founded
	if err := next.start(ctx, identity); err != nil {
		return nil, errors.Join(err, next.release())
	}
	return next, nil
}
