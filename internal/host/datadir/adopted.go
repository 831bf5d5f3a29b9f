package datadir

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

// AdoptedPeerToPeer reports whether the server in a data directory has adopted --peer-to-peer. The program must then
// configure it as a peer, unless the user has turned the setting off.
func AdoptedPeerToPeer(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, dataformat.AdoptedFile))
	return dir != "" && err == nil // opening the directory reports any other error
}

// AdoptPeerToPeer saves that the server has adopted --peer-to-peer.
func (d *Dir) AdoptPeerToPeer() error { return d.Keep(dataformat.AdoptedFile, nil) }

// forgetAdoption keeps a setting that the user has turned off from returning at a later start. The other adopted settings
// can stay, because they apply only to a peer.
func (d *Dir) forgetAdoption() error {
	if !AdoptedPeerToPeer(d.path) {
		return nil
	}
	return os.Remove(filepath.Join(d.path, dataformat.AdoptedFile))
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

// AdoptSettings saves the settings that AdoptedSettings returns.
func (d *Dir) AdoptSettings(s node.PeerSettings) error {
	line, err := json.Marshal(savedPeerSettings(s))
	if err != nil {
		return err
	}
	return d.Keep(dataformat.PeerSettingsFile, withChecksum(line))
}

// checkAdoptedSettings refuses a peer that cannot read its adopted settings. With the defaults instead, it might give up
// on replicas for which the ring was told to wait.
func (s Settings) checkAdoptedSettings() error {
	if !s.PeerToPeer {
		return nil
	}
	if _, err := AdoptedSettings(s.Path); err != nil {
		return fmt.Errorf("%w; you can delete it, and then start the server with the ring's values of --replicas, --forget-dead and --work-offline", err)
	}
	return nil
}
