package host

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node"
)

// A new server adopts --peer-to-peer and the node.PeerSettings from its ring. It saves both, because it may later restart
// while no other server runs. The adopted values only replace defaults, and only the program knows which settings the
// user has given, so the program applies them: through Options.AsPeer at the first start, and by itself at later ones.

// AdoptedPeerToPeer reports whether the server in a data directory has adopted --peer-to-peer. The program must then
// configure it as a peer, unless the user has turned the setting off.
func AdoptedPeerToPeer(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, dataformat.AdoptedFile))
	return dir != "" && err == nil // opening the directory reports any other error
}

// savedPeerSettings is node.PeerSettings in dataformat.PeerSettingsFile. A field that is added later must mean by its zero
// value that the setting is off, because older files lack it.
type savedPeerSettings struct {
	Replicas    int           `json:"replicas"` // 0 if it is not adopted
	ForgetDead  time.Duration `json:"forget_dead_ns"`
	WorkOffline bool          `json:"work_offline"`
}

// AdoptedSettings returns the settings that the peer in a data directory has adopted, or nil if there are none.
func AdoptedSettings(dir string) (*node.PeerSettings, error) {
	if dir == "" {
		return nil, nil
	}
	path := filepath.Join(dir, dataformat.PeerSettingsFile)
	line, err := readChecksummed(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var saved savedPeerSettings
	if err := json.Unmarshal(line, &saved); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return new(node.PeerSettings(saved)), nil
}

// checkAdoptedSettings refuses a peer that cannot read its adopted settings. With the defaults instead, it might give up
// on replicas for which the ring was told to wait.
func (c Config) checkAdoptedSettings() error {
	if !c.PeerToPeer {
		return nil
	}
	if _, err := AdoptedSettings(c.Data); err != nil {
		return fmt.Errorf("%w; you can delete it, and then start the server with the ring's values of --replicas, --forget-dead and --work-offline", err)
	}
	return nil
}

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
		if err := p.savePeerSettings(*theirs); err != nil {
			return cfg, fmt.Errorf("cannot save the ring's settings: %w", err)
		}
	}
	switch {
	case chosen.PeerToPeer:
		if err := p.data.keep(dataformat.AdoptedFile, nil); err != nil {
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

func (p *process) savePeerSettings(s node.PeerSettings) error {
	line, err := json.Marshal(savedPeerSettings(s))
	if err != nil {
		return err
	}
	return p.data.keep(dataformat.PeerSettingsFile, withChecksum(line))
}

// forgetAdoption keeps a setting that the user has turned off from returning at a later start. The other adopted settings
// can stay, because they apply only to a peer.
func (p *process) forgetAdoption() error {
	if p.data.dir == nil || p.cfg.PeerToPeer || !AdoptedPeerToPeer(p.cfg.Data) {
		return nil
	}
	return os.Remove(filepath.Join(p.cfg.Data, dataformat.AdoptedFile))
}
