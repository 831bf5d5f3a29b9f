package host

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/host/address"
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

// adopt replaces a server that has a provisional ID with one that has the chosen ID. The new server takes over the
// listeners, the store and the secrets, so its ports stay open. Open connections are closed, because a connection of an
// encrypted ring is bound to the certificate that names the old ID. given holds the settings before Config.at. If adopt
// fails, it releases everything.
func (p *process) adopt(ctx context.Context, chosen *node.ChosenError, given Config) (*process, error) {
	cfg, err := p.adoptSettings(chosen) // before the ID is saved, because a server with a final ID adopts nothing
	if err == nil {
		err = p.data.SetServerID(chosen.ID)
	}
	if err != nil {
		return nil, errors.Join(err, p.release())
	}
	if chosen.Err != nil {
		p.log.Warn().Err(chosen.Err).Stringer("id", p.data.Identity).
			Msg("could not list the ring's virtual nodes, so this server takes random positions; its share of the keys may be uneven")
	} else {
		p.log.Debug().Stringer("id", p.data.Identity).Int("servers", chosen.Servers+1).Msg("chose a server ID that keeps the ring even")
	}
	o := p.options
	o.place.Roams = cfg.withAddressesOf(given).addresses().Roams() // as a server does that has become a peer
	bound := ports{handOver(p.listener), handOver(p.adminListener), p.gossipListener}
	p.halt()
	return newProcess(ctx, cfg, o, bound, p.data, p.encryption.ringSecrets, p.started)
}

// prepareRole runs before a restart in another role. A guest's name follows from the seed of its ID, and other joiners wait
// for it under that name. A provisional ID from an earlier run of the program may be a copy, and would get another seed
// with the final ID, so a future guest replaces it now; see node.Joiner.FreshID.
func (p *process) prepareRole(to address.Role) error {
	_, belongs := p.local.Cluster()
	id, fresh := ring.ServerID(p.local.Identity.Process), p.options.id.Seed()
	if !to.IsGuest() || belongs || p.standing.legacy != nil || !id.Provisional() || id == fresh {
		return nil
	}
	return p.data.SetServerID(fresh)
}

// A new server adopts --peer-to-peer and the node.PeerSettings from its ring. It saves both, because it may later restart
// while no other server runs. The adopted values only replace defaults, and only the program knows which settings the
// user has given, so the program applies them: through Options.AsPeer at the first start, and by itself at later ones.

// adoptSettings returns the settings with which a new server joins its ring.
func (p *process) adoptSettings(chosen *node.ChosenError) (Config, error) {
	const declined = "the ring uses --peer-to-peer, but this server's settings prevent it from doing so"
	theirs := chosen.PeerSettings
	switch {
	case !chosen.PeerToPeer && theirs == nil:
		return p.cfg, nil
	case p.options.AsPeer == nil:
		if chosen.PeerToPeer {
			p.log.Warn().Msg(declined)
		}
		return p.cfg, nil
	}
	cfg := p.options.AsPeer(p.cfg, theirs)
	if err := cfg.nodeConfig().Validate(); err != nil && theirs != nil {
		p.log.Warn().Err(err).Msg("not adopting the ring's --replicas, because it conflicts with this server's settings")
		theirs = &node.PeerSettings{ForgetDead: theirs.ForgetDead, WorkOffline: theirs.WorkOffline}
		cfg = p.options.AsPeer(p.cfg, theirs)
	}
	if err := cfg.nodeConfig().Validate(); err != nil {
		p.log.Warn().Err(err).Msg(declined)
		return p.cfg, nil
	}
	if theirs != nil {
		if err := p.data.AdoptSettings(*theirs); err != nil {
			return cfg, fmt.Errorf("cannot save the ring's settings: %w", err)
		}
	}
	switch {
	case chosen.PeerToPeer:
		if err := p.data.Keep(dataformat.AdoptedFile, nil); err != nil {
			return cfg, fmt.Errorf("cannot save the adoption of --peer-to-peer: %w", err)
		}
		if p.options.BecamePeer != nil {
			p.options.BecamePeer()
		}
		p.log.Warn().Int("replicas", cfg.Replicas).Stringer("forget-dead", cfg.ForgetDead).Bool("work-offline", cfg.WorkOffline).
			Msg("adopted --peer-to-peer from the ring, which trades consistency for availability; --peer-to-peer=false turns it off")
	case cfg.nodeConfig() != p.cfg.nodeConfig():
		p.log.Info().Int("replicas", cfg.Replicas).Stringer("forget-dead", cfg.ForgetDead).Bool("work-offline", cfg.WorkOffline).
			Msg("adopted the ring's settings in place of the defaults")
	}
	return cfg, nil
}
