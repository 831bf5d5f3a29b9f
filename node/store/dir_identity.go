package store

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// save replaces chord.json atomically and durably.
func (d *Dir) save(id identity) error {
	name := filepath.Join(d.path, identityName)
	if err := replaceFile(name, id.encode()); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return nil
}

// update changes the identity on disk and then in memory.
func (d *Dir) update(change func(*identity)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	id := d.id
	change(&id)
	if err := d.save(id); err != nil {
		return err
	}
	d.id = id
	return nil
}

// Identity returns the server's identity.
func (d *Dir) Identity() kv.Identity {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.id.node()
}

// Cluster returns the server's cluster ID, and false if it has not joined a cluster yet.
func (d *Dir) Cluster() ([16]byte, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return [16]byte(d.id.Cluster), d.id.Cluster != hexID{}
}

// Placement returns the rule by which the cluster maps keys to ring positions.
func (d *Dir) Placement() ring.Placement {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.id.Placement
}

// SetCluster permanently stores the server's cluster ID. It is equivalent to SetRing(cluster, ring.BySHA256).
func (d *Dir) SetCluster(cluster [16]byte) error { return d.SetRing(cluster, ring.BySHA256) }

// SetRing permanently stores the server's cluster ID, and the rule by which the cluster maps keys to ring positions.
func (d *Dir) SetRing(cluster [16]byte, placement ring.Placement) error {
	was, ok := d.Cluster()
	if ok && was == cluster {
		return nil
	}
	if ok {
		return fmt.Errorf("data directory %s belongs to cluster %x, not %x", d.path, was, cluster)
	}
	return d.update(func(id *identity) {
		id.Cluster = cluster
		id.Placement = placement
		id.Format = max(id.Format, identityFormat)
	})
}

// Peers returns the addresses saved by SetPeers, through which the server can rejoin its ring.
func (d *Dir) Peers() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.id.Peers)
}

// SetPeers saves the addresses of other servers. It writes to disk only if they have changed.
func (d *Dir) SetPeers(addrs []string) error {
	if slices.Equal(addrs, d.Peers()) {
		return nil
	}
	return d.update(func(id *identity) { id.Peers = slices.Clone(addrs) })
}

// LastAlive returns the last time at which the server was known to be running before its current start. Use it to find
// out how long the server was down. [Dir.Touch] saves this time. It is zero for a new directory.
func (d *Dir) LastAlive() time.Time { return d.alive }

// Contact returns the same time as [Dir.LastAlive], wrapped in a kv.Contact.
//
// Deprecated: a server may be down for any length of time, so it no longer needs this information to rejoin its ring.
func (d *Dir) Contact() kv.Contact { return kv.Contact{Until: d.alive} }

// Touch saves the given time as the last time at which the server was alive; see [Dir.LastAlive]. This costs two disk
// syncs. The kv.Contact parameter is ignored.
func (d *Dir) Touch(now time.Time, _ kv.Contact) error {
	return d.update(func(id *identity) { id.LastAlive, id.Contact = now.UTC(), nil })
}
