package host

import (
	"fmt"

	"github.com/chordkv/chord/node"
)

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
		if err := p.data.AdoptPeerToPeer(); err != nil {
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
