package host

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/observe/selfcheck"
	"github.com/chordkv/chord/internal/snapshot/lastsave"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// metrics returns the collectors that read the state of the server's components.
func (p *process) metrics() []prometheus.Collector {
	all := append(overloadMetrics(p.admission),
		telemetry.Status(p.core.Status, p.server.Draining, p.local.Config), telemetry.Checked(p.selfCheck.Status),
		telemetry.Links(p.reach.Links), telemetry.Restoring(p.fence), telemetry.LastSnapshot(p.lastSnapshot),
		telemetry.Replication(p.local.Addr, p.core.Internal(contract.InModule{}).Replication), telemetry.Settings(p.sharedSettings),
		p.connections.metric(), p.otherRing.metric(), p.losses.Metric(),
	)
	if records := p.data.Pebble(); records != nil {
		all = append(all, telemetry.Store(records.Metrics))
	}
	if p.cache != nil {
		all = append(all, p.cache.Metrics()...)
	}
	if p.gossipListener != nil {
		all = append(all, telemetry.Gossip(p.gossipListener, p.gossiper.running, p.witness.Away))
	}
	return all
}

// publish also gives the metrics of the server at addr to a registerer, which may be nil. The registry must be complete,
// because unpublish cannot remove one that has changed.
func publish(registry *prometheus.Registry, to prometheus.Registerer, addr string) (unpublish func(), err error) {
	if to == nil {
		return func() {}, nil
	}
	labeled := prometheus.WrapRegistererWith(prometheus.Labels{"process": addr}, to)
	if err := labeled.Register(registry); err != nil {
		return func() {}, fmt.Errorf("metrics: %w", err)
	}
	return func() { labeled.Unregister(registry) }, nil
}

// lastSnapshot returns the time of the ring's last snapshot, or the zero time if this server has no replica of that
// record. It reads only the local store, so a scrape sends no messages and needs no quorum.
func (p *process) lastSnapshot() (time.Time, error) {
	open := p.localClient.enter() // keeps the store from being closed
	if !open {
		return time.Time{}, node.ErrNotReady
	}
	defer p.localClient.calls.Done()
	cluster, joined := p.local.Cluster()
	placement := p.core.Placement()
	if !joined || placement == ring.Unplaced {
		return time.Time{}, node.ErrNotReady
	}
	key := []byte(lastsave.Key)
	record, found, err := p.data.Records.GetAt(placement.Of(key), key)
	if err != nil || !found || record.Tombstone {
		return time.Time{}, err
	}
	return lastsave.Parse(record.Value, cluster.String())
}

// newSelfCheck returns what checks the answers of the ring.
func (p *process) newSelfCheck() *selfcheck.Check {
	dir := filepath.Join(os.TempDir(), "chord-wrong", p.local.Identity.String()) // of a process that keeps nothing
	if p.data.OnDisk() {
		dir = filepath.Join(p.cfg.Data, "wrong")
	}
	return selfcheck.New(selfcheck.Setup{
		Addr: p.local.Addr, Version: p.local.Version, Origin: p.local.Identity.Origin(), Config: p.local.Config, All: p.options.Lab != nil, Dir: dir,
		Unsynced: p.data.OnDisk() && p.cfg.Sync != "always",
		Secret:   p.encryption.secretForNotes, Processes: func() int { return p.gossiper.members() }, Process: func() *node.Process { return p.core }, Peers: p.peers,
	})
}
