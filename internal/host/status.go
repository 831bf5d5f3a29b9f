package host

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/host/frontend"
	"github.com/chordkv/chord/internal/host/segments"
	"github.com/chordkv/chord/internal/host/sentinel"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/observe/selfcheck"
	"github.com/chordkv/chord/internal/snapshot/lastsave"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

// readiness says whether clients should be sent to the server. With settled, it also says whether the next server may
// be stopped. /readyz and "chord status --check" both use it.
func (p *process) readiness(ctx context.Context, settled bool) telemetry.Readiness {
	r, isolated := p.assess(ctx)
	if p.doors.gate.Closed() {
		r = r.WithPortsClosed()
	}
	if err := p.fence.Err(); err != nil { // not in assess, because the ports stay open to tell clients the reason
		r = r.WithRestore(err)
	}
	if !settled {
		return r
	}
	outOfSync := isolated // asking the same servers again would only double the wait
	if isolated == nil {
		outOfSync = p.core.CheckReplicas(ctx)
	}
	if waiting := p.replica.OfflineStatus().Waiting; outOfSync == nil && waiting > 0 {
		outOfSync = fmt.Errorf("offline writes wait for their replay (records: %d)", waiting)
	}
	return r.WithSettled(outOfSync, time.Since(p.started), p.core.Alone())
}

// assess says whether the server can serve. isolated is the result of node.Process.CheckQuorum.
func (p *process) assess(ctx context.Context) (r telemetry.Readiness, isolated error) {
	if p.core.Ready() {
		isolated = p.core.CheckQuorum(ctx)
	}
	status := p.core.Status()
	status.Ready = status.Ready && p.doors.listening.Load()
	return telemetry.Assess(status, p.member.whyOutside(), isolated, p.server.Draining()), isolated
}

// newGate returns the gate that applies the server's readiness to its clients, or nil if it has no frontends.
func (p *process) newGate() *frontend.Gate {
	if !p.cfg.HasDoors() {
		return nil
	}
	return frontend.NewGate(frontend.GateConfig{
		Problem: func(ctx context.Context) string {
			if p.replica.OfflineStatus().Active && !p.server.Draining() { // unready for a load balancer, but of use to its own clients
				return ""
			}
			r, _ := p.assess(ctx)
			return r.Problem()
		},
		Doubtful: func() bool { return !p.core.Ready() || p.server.Draining() || len(p.reach.Links()) > 0 },
		Advertise: func(open bool) {
			if g := p.gossiper.running(); g != nil {
				g.AdvertiseListeners(open)
			}
		},
		Timeout: cmp.Or(p.cfg.RespTimeout, frontend.DefaultRespTimeout),
		Log:     p.log,
	})
}

// logReady says that everything is up.
func (p *process) logReady() {
	e := p.log.Info().Str("listen", p.listener.Addr().String()).Str("advertise", p.local.Addr)
	if p.adminListener != nil {
		e = e.Str("admin", "http://"+p.adminListener.Addr().String()+"/")
	}
	for _, d := range p.doors.all {
		e = e.Str(d.Setting, d.Addr)
	}
	if p.local.GossipAddr != "" {
		e = e.Str("gossip", p.local.GossipAddr)
	}
	cluster, _ := p.local.Cluster()
	e = e.Stringer("cluster", cluster).Stringer("process", p.local.Identity).Uint64("incarnation", p.local.Identity.Incarnation).
		Int("vnodes", p.local.Identity.VNodes).Str("store", p.cfg.Store)
	if p.data.OnDisk() {
		e = e.Str("data", p.cfg.Data)
	}
	e.Msg("ready")
	if p.options.Exposed {
		p.log.Warn().Msg("this ring is not encrypted: anyone who can reach " + p.listener.Addr().String() + " can read and modify all data")
	}
	for _, problem := range p.cfg.beyondBudget() {
		p.log.Warn().Msg(problem)
	}
	write, read := p.local.Config.Quorums()
	if means := doctor.SmallQuorums(p.cfg.Replicas, write, read); means != "" {
		p.log.Warn().Int("replicas", p.cfg.Replicas).Int("write-quorum", write).Int("read-quorum", read).
			Msg("a configured quorum is not a majority of the replicas: " + means)
	}
	if p.core.Alone() && p.cfg.Replicas > 1 {
		join := "add servers with --join " + p.local.Addr
		if p.encryption.keys != nil {
			join += ` and a token from "chordd token"`
		}
		p.log.Warn().Msg("this ring has one server, so keys are not replicated; " + join)
	}
}

// programID identifies this operating system process, whose CPU time all of its servers share.
var programID = rand.Uint64()

// observer returns what answers Observe. The response includes the server's inventory if the request asks for it.
func (p *process) observer(m *rpc.Metrics) rpc.Observer {
	return func(request *chordv1.ObserveRequest) *chordv1.ObserveResponse {
		response := p.witness.Observe(request)
		response.Forced = p.replica.Status()
		if wanted := request.GetInventory(); wanted != nil {
			response.Inventory = p.inventory(m, wanted.GetSegments())
		}
		return response
	}
}

func (p *process) inventory(m *rpc.Metrics, withSegments bool) *chordv1.Inventory {
	nodes := p.core.Status().Nodes
	inventory := &chordv1.Inventory{
		Zone: p.cfg.Zone, Successors: uint32(p.cfg.Successors), GraceMs: p.core.Grace().Milliseconds(),
		ForgetDeadMs: p.cfg.ForgetDead.Milliseconds(), RepairRate: int64(p.cfg.RepairRate),
		RoundTripUs: p.medianRoundTrip(nodes).Microseconds(), SyncUs: p.meanSync().Microseconds(),
		Usage: p.usage(m), // read first, so that it excludes the work for the segments
	}
	if p.gossipListener != nil {
		inventory.GossipPaceMs = p.cfg.GossipPace.Milliseconds()
	}
	if withSegments {
		inventory.Segments = p.segments(nodes)
	}
	return inventory
}

func (p *process) usage(m *rpc.Metrics) *chordv1.Usage {
	u := &chordv1.Usage{
		Program: programID, UptimeNs: int64(time.Since(p.started)), Cores: uint32(runtime.GOMAXPROCS(0)), SentBytes: int64(m.SentBytes()),
	}
	user, system := platform.CPUTime()
	u.CpuNs = int64(user + system)
	done := p.activity.Totals()
	u.Reads, u.Writes = int64(done.Reads), int64(done.Writes)
	return u
}

// medianRoundTrip returns the median round-trip time to the successors of the nodes, or 0 if none is known.
func (p *process) medianRoundTrip(nodes []node.NodeStatus) time.Duration {
	var trips []time.Duration
	for _, n := range nodes {
		for _, s := range n.View.Succs {
			if trip := p.core.RoundTrip(s.Addr); trip > 0 && s.Addr != p.local.Addr {
				trips = append(trips, trip)
			}
		}
	}
	if len(trips) == 0 {
		return 0
	}
	slices.Sort(trips)
	return trips[len(trips)/2]
}

// meanSync returns how long a write waits for the disk on average.
func (p *process) meanSync() time.Duration {
	disk := p.data.Pebble()
	if disk == nil || p.cfg.Sync != "always" {
		return 0
	}
	syncs := disk.Metrics().WALSyncs
	return time.Duration(syncs.Sum / float64(max(syncs.Count, 1)) * float64(time.Second))
}

// segments counts the records in the key ranges of the nodes. It returns nil if the store cannot be read.
func (p *process) segments(nodes []node.NodeStatus) []*chordv1.Segment {
	var arcs []ring.Arc
	for _, n := range nodes {
		if n.Serving {
			arcs = append(arcs, n.View.Arc())
		}
	}
	counted, err := segments.Of(p.data.Records, arcs)
	if err != nil {
		p.log.Warn().Err(err).Msg("cannot count the records of this server's key ranges")
		return nil
	}
	list := make([]*chordv1.Segment, len(counted))
	for i, s := range counted {
		list[i] = &chordv1.Segment{Arc: &chordv1.Arc{After: s.Arc.After[:], Through: s.Arc.Through[:]}, Records: s.Records, Bytes: s.Bytes}
	}
	return list
}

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
		Secret:   p.encryption.secretForNotes, Processes: func() int { return len(p.gossiper.alive()) }, Process: func() *node.Process { return p.core }, Peers: p.peers,
	})
}

// sharedSettings returns the server's values of doctor.SharedSettings. Equivalent settings have equal values.
func (p *process) sharedSettings() map[string]string {
	write, read := p.local.Config.Quorums()
	sizes := p.upgrade.Limits().Shared(p.upgrade.Step())
	values := doctor.BasicSettings(&doctor.Process{
		Replicas: p.cfg.Replicas, WriteQuorum: write, ReadQuorum: read,
		MaxKeyBytes: sizes.Key, MaxValueBytes: sizes.Value, Evict: p.local.Evict, Store: p.cfg.Store,
	})
	values["peer-to-peer"] = fmt.Sprint(p.cfg.PeerToPeer)
	if p.cfg.PeerToPeer && p.cfg.Store != StoreMemory {
		values["work-offline"] = fmt.Sprint(p.cfg.WorkOffline)
	}
	values["forget-dead"] = p.cfg.ForgetDead.String()
	values["tombstone-grace"] = p.cfg.TombstoneGrace.String()
	values["memcached-db"] = fmt.Sprint(p.cfg.MemcachedDB)
	values["resp-sentinel-name"] = p.cfg.masterNames()
	if p.cfg.Store != StoreMemory {
		values["sync"] = p.cfg.Sync
	}
	if p.cfg.Gossip != Off {
		values["gossip-pace"] = p.cfg.GossipPace.String()
	}
	return values
}

// masterNames returns --resp-sentinel-name in a canonical form.
func (c Config) masterNames() string {
	names, _ := sentinel.ParseNames(c.RespSentinelNames) // Config.Validate has checked them
	var entries []string
	for _, name := range names[:max(0, len(names)-door.Databases)] { // the rest are db0 to db15
		entries = append(entries, fmt.Sprintf("%s=%d", name.Text, name.Database))
	}
	slices.Sort(entries)
	return strings.Join(entries, ",")
}
