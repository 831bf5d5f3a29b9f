package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// A member is the node.Surroundings of a process: its connections, --join, and its data directory.
var _ node.Surroundings = (*member)(nil)

// Hello implements node.Surroundings.
func (m *member) Hello(ctx context.Context, addr string) (rpc.Hello, error) {
	h, err := m.peers.Hello(ctx, addr)
	if err != nil {
		err = m.encryption.explainHello(ctx, addr, excuseStaleAddress(addr, err))
	}
	switch {
	case err == nil:
		m.otherRing.forget(addr)
		m.relaying.gate.greeted(addr, &h)
	case errors.Is(err, node.ErrWrongCluster):
		m.otherRing.reached(addr)
	}
	return h, err
}

// Look implements node.Surroundings.
func (m *member) Look(ctx context.Context) node.Lookout { return m.seeds.look(ctx) }

// Announce implements node.Surroundings.
func (m *member) Announce(a *node.Assembly) { m.local.Announce(a) }

// SetFounders implements node.Surroundings.
func (m *member) SetFounders(base []node.Candidate) error {
	if err := m.mayBegin(); err != nil {
		return err
	}
	if m.data.dir == nil {
		return nil
	}
	return m.data.dir.SetFounders(base)
}

// Cluster implements node.Surroundings.
func (m *member) Cluster() (rpc.ClusterID, bool) { return m.local.Cluster() }

// SetCluster implements node.Surroundings.
func (m *member) SetCluster(id rpc.ClusterID, others []string) error {
	if others == nil { // it is alone
		if err := m.mayBegin(); err != nil {
			return err
		}
	}
	if m.data.dir != nil {
		if err := m.endRestore(); err != nil {
			return fmt.Errorf("cannot replace the peer addresses of the backup: %w", err)
		}
		if len(m.data.peers()) == 0 {
			if err := m.writePeers(others[:min(len(others), maxInitialPeers)]); err != nil {
				return fmt.Errorf("cannot save the peer addresses: %w", err)
			}
		}
		if stillRunning := m.legacy != nil && m.legacy.Cluster == id; stillRunning {
			if err := clearIncomplete(m.data.dir.RecordsPath()); err != nil {
				return fmt.Errorf("cannot note that the ring will refill the store: %w", err)
			}
		}
		var err error
		if _, belongs := m.local.Cluster(); m.legacy != nil && !m.legacy.Cluster.IsZero() && !belongs {
			err = m.data.dir.Refound(id)
		} else {
			err = m.data.dir.SetRing(id, m.core.Placement())
		}
		if err != nil {
			return fmt.Errorf("cannot save the cluster ID: %w", err)
		}
	}
	m.local.SetCluster(id)
	m.reportIncomplete(m.data)
	return nil
}

// mayBegin returns an error if the process is about to begin a new ring, and must not.
func (m *member) mayBegin() error {
	if _, belongs := m.local.Cluster(); belongs || m.legacy != nil || m.options.MayBegin == nil {
		return nil
	}
	return m.options.MayBegin()
}

// maxInitialPeers is how many peer addresses a server saves before it joins.
const maxInitialPeers = 16

// writePeers writes nothing if the data directory has the same addresses.
func (m *member) writePeers(addrs []string) error {
	return m.data.dir.SetPeers(slices.Sorted(slices.Values(addrs)))
}

// SetPeers implements node.Surroundings.
func (m *member) SetPeers(addrs []string) {
	if m.data.dir == nil || m.AvoidsOldRing() { // a restore still needs the addresses in the backup
		return
	}
	if err := errors.Join(m.writePeers(addrs), m.saveAddresses(addrs)); err != nil {
		m.logThrottle.Do("peers", func() { m.log.Warn().Err(err).Msg("cannot save the peer addresses") })
	}
}

// SetAlive implements node.Surroundings.
func (m *member) SetAlive() {
	if m.data.dir == nil {
		return
	}
	if err := m.data.dir.Touch(time.Now(), node.Contact{}); err != nil {
		m.logThrottle.Do("touch", func() {
			m.log.Warn().Err(err).Msg("cannot save the timestamp that records when this server was last running; check the data directory")
		})
	}
}

// recallRing makes the process a member of the ring that its directory belongs to, unless that has to be founded first.
func (m *member) recallRing() error {
	cluster, known := m.data.dir.Cluster()
	founders, old, err := m.data.dir.Founders()
	switch {
	case err != nil:
		return err
	case founders != nil && old == cluster: // the process was about to
		m.legacy = &node.Legacy{Cluster: cluster, Founders: founders}
	case known && m.data.records.Birth() == 0:
		m.legacy = &node.Legacy{Cluster: cluster, Peers: m.data.dir.Peers(), Note: m.noteFounders}
		if records := m.data.onDisk(); records != nil {
			return m.recallBackup(records)
		}
	case known:
		m.local.SetCluster(cluster)
		m.local.Announce(node.FoundedWith(founders, old))
	}
	return nil
}
