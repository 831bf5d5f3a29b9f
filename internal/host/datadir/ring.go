package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// Cluster is store.Dir.Cluster. The server must have a data directory.
func (d *Dir) Cluster() (id rpc.ClusterID, known bool) { return d.dir.Cluster() }

// RecallRing makes local a member of the ring that the directory belongs to. If that ring may have to be re-created
// first, RecallRing returns what is known about it instead.
func (d *Dir) RecallRing(local *rpc.Local) (*node.Legacy, error) {
	if d.dir == nil {
		return nil, nil
	}
	cluster, known := d.dir.Cluster()
	founders, old, err := d.Founders()
	switch {
	case err != nil:
		return nil, err
	case founders != nil && old == cluster: // the server was about to re-create it
		return &node.Legacy{Cluster: cluster, Founders: founders}, nil
	case known && d.Records.Birth() == 0:
		legacy := &node.Legacy{Cluster: cluster, Peers: d.dir.Peers(), Note: d.noteFounders}
		return legacy, d.recallBackup(legacy)
	case known:
		local.SetCluster(cluster)
		local.Announce(node.FoundedWith(founders, old))
	}
	return nil, nil
}

// Founders is store.Dir.Founders. The server must have a data directory.
func (d *Dir) Founders() ([]node.Candidate, rpc.ClusterID, error) { return d.dir.Founders() }

// SetFounders saves the servers with which this one has agreed to create a ring.
func (d *Dir) SetFounders(base []node.Candidate) error {
	if d.dir == nil {
		return nil
	}
	return d.dir.SetFounders(base)
}

// SetRing saves the ring that the server local is about to enter, and some of its other servers. legacy is the result of
// RecallRing.
func (d *Dir) SetRing(id rpc.ClusterID, placement ring.Placement, others []string, local *rpc.Local, legacy *node.Legacy) (err error) {
	if d.dir == nil {
		return nil
	}
	if err := d.endRestore(); err != nil {
		return fmt.Errorf("cannot replace the peer addresses of the backup: %w", err)
	}
	if len(d.Peers()) == 0 {
		if err := d.writePeers(others[:min(len(others), maxInitialPeers)]); err != nil {
			return fmt.Errorf("cannot save the peer addresses: %w", err)
		}
	}
	if stillRunning := legacy != nil && legacy.Cluster == id; stillRunning {
		if err := ClearIncomplete(d.dir.RecordsPath()); err != nil {
			return fmt.Errorf("cannot note that the ring will refill the store: %w", err)
		}
	}
	if _, belongs := local.Cluster(); legacy != nil && !legacy.Cluster.IsZero() && !belongs {
		err = d.dir.Refound(id)
	} else {
		err = d.dir.SetRing(id, placement)
	}
	if err != nil {
		return fmt.Errorf("cannot save the cluster ID: %w", err)
	}
	return nil
}

// maxInitialPeers is how many peer addresses a server saves before it joins.
const maxInitialPeers = 16

// Peers returns the addresses of other processes that an earlier run has noted, or this one.
func (d *Dir) Peers() []string {
	if d.dir == nil {
		return nil
	}
	if founders := d.restoredWith.Load(); founders != nil {
		return *founders
	}
	return d.dir.Peers()
}

// writePeers writes nothing if the data directory has the same addresses.
func (d *Dir) writePeers(addrs []string) error {
	return d.dir.SetPeers(slices.Sorted(slices.Values(addrs)))
}

// SavePeers saves the addresses of other servers, and the IP addresses of their host names and of those in own.
func (d *Dir) SavePeers(addrs []string, own ...string) {
	if d.dir == nil || d.AvoidsOldRing() { // a restore still needs the addresses in the backup
		return
	}
	if err := errors.Join(d.writePeers(addrs), d.saveAddresses(slices.Concat(addrs, own))); err != nil {
		d.throttle.Do("peers", func() { d.log.Warn().Err(err).Msg("cannot save the peer addresses") })
	}
}

// SetAlive saves that the server is running now.
func (d *Dir) SetAlive() {
	if d.dir == nil {
		return
	}
	if err := d.dir.Touch(time.Now(), node.Contact{}); err != nil {
		d.throttle.Do("touch", func() {
			d.log.Warn().Err(err).Msg("cannot save the timestamp that records when this server was last running; check the data directory")
		})
	}
}

// addressesName is the file in the data directory that holds the last known IP addresses of the peers' host names, so
// that a server can restart while DNS is down. It is only a cache.
const addressesName = "addresses.json"

// savedAddresses returns the content of that file, or nil if it cannot be read.
func (d *Dir) savedAddresses() []byte {
	text, _ := os.ReadFile(filepath.Join(d.path, addressesName))
	return text
}

// RecallAddresses loads the addresses that an earlier run has saved.
func (d *Dir) RecallAddresses() {
	if d.dir == nil {
		return
	}
	var saved map[string][]net.IPAddr
	if err := json.Unmarshal(d.savedAddresses(), &saved); err != nil {
		return
	}
	for host, ips := range saved {
		network.Recall(host, slices.DeleteFunc(ips, func(ip net.IPAddr) bool { return ip.IP == nil }))
	}
}

// saveAddresses saves the IP addresses of the host names in addrs, if they have changed.
func (d *Dir) saveAddresses(addrs []string) error {
	known := make(map[string][]net.IPAddr)
	for _, addr := range addrs {
		host := network.NameOf(addr)
		if ips, _ := network.LastKnown(host); ips != nil {
			known[host] = ips
		}
	}
	if len(known) == 0 {
		return nil
	}
	text, err := json.Marshal(known)
	if err != nil {
		return err
	}
	d.savingAddresses.Lock()
	defer d.savingAddresses.Unlock()
	if bytes.Equal(text, d.savedAddresses()) {
		return nil
	}
	return d.Keep(addressesName, text)
}

// formerAddrName is the file in the data directory that holds the address at which the server last entered its ring.
// A copy of a lone server looks for its original there. A server that has lost its promises and has moved tells the
// others which missing server it is. The file is only a hint, so a missing or corrupt one counts as empty.
const formerAddrName = "last-address"

// FormerAddr returns the address at which the server of a data directory has last entered its ring, or "" if there is none.
func FormerAddr(dir string) string {
	addr, _ := readChecksummed(filepath.Join(dir, formerAddrName))
	return string(addr)
}

// SaveAddr saves the address at which the server has entered its ring.
func (d *Dir) SaveAddr(addr string) {
	if d.dir == nil || d.FormerAddr() == addr {
		return
	}
	if err := d.Keep(formerAddrName, withChecksum([]byte(addr))); err != nil {
		d.log.Warn().Err(err).Msg("cannot save this server's address")
	}
}

// FormerAddr is like the function FormerAddr.
func (d *Dir) FormerAddr() string { return FormerAddr(d.path) }

// AdoptedPeerToPeer reports whether the server in a data directory has adopted --peer-to-peer. The program must then
// configure it as a peer, unless the user has turned the setting off.
func AdoptedPeerToPeer(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, dataformat.AdoptedFile))
	return dir != "" && err == nil // opening the directory reports any other error
}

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
