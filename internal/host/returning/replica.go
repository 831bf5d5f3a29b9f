package returning

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/host/datadir"
	"github.com/chordkv/chord/internal/host/losses"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// The limits on the forced elections that a cache reports. Any other server records them in its losses.Ledger.
const (
	maxForcedElections = 64
	forcedElectionAge  = 24 * time.Hour
)

// Standing is whether the server is in its ring.
type Standing interface {
	// StayingOut reports whether the server has left its ring before this start.
	StayingOut() bool
	// WhyStayingOut explains that to an operator.
	WhyStayingOut() error
	// HandedOver reports whether the server has handed off its data since this start.
	HandedOver() bool
}

// Setup holds what a Replica needs.
type Setup struct {
	PeerToPeer, WorkOffline bool
	MaxValueBytes           int
	Disconnected            error // why the server has started without a network, or nil

	Data     *datadir.Dir
	Local    *rpc.Local
	Core     *node.Process
	Peers    *rpc.Peers
	Live     *node.Live
	Upgrade  contract.Upgrade
	Losses   *Losses
	Standing Standing
	Log      zerolog.Logger
}

// Replica logs, counts and reports a server's forced elections, and sets its records aside after those of other servers.
type Replica struct {
	Setup
	throttle            telemetry.Throttle
	keeper              setaside.Keeper
	continued, reopened prometheus.Counter
	sharing             *semaphore.Weighted // admits one call of shareConflicts

	// The next four fields are nil unless the server is a peer.
	replayer    *setaside.Replayer // its keeper
	offline     *setaside.Offline  // serves its clients
	overwritten overwrittenValues
	replaced    replacedCollections

	mu       sync.Mutex
	latest   []*chordv1.ForcedElection
	emptied  float64    // the sum of all shares that have started empty
	older    float64    // the sum of all shares that have continued with an older copy
	salvaged []ring.Arc // since the last call of TakeSalvaged
}

// New connects a Replica to a core that has not started yet, and registers its metrics.
func New(s Setup, registry *prometheus.Registry) *Replica {
	total := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chord_forced_elections_total",
		Help: "Elections in which this server gave up on a majority of the replicas, by outcome: continued (with a surviving replica) or reopened (some keys started empty).",
	}, []string{"outcome"})
	peerToPeer := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "chord_peer_to_peer",
		Help: "1 if the server runs with --peer-to-peer, and so does not expect failed servers to return; otherwise 0.",
	})
	r := &Replica{Setup: s, continued: total.WithLabelValues("continued"), reopened: total.WithLabelValues("reopened")}
	r.keeper, r.sharing = r.Data.Aside, semaphore.NewWeighted(1)
	if s.PeerToPeer {
		r.replayer = r.newReplayer()
		r.keeper, r.offline = r.replayer, r.newOffline()
		peerToPeer.Set(1)
	}
	registry.MustRegister(total, peerToPeer, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chord_set_aside_records",
		Help: "Records that this server has set aside, because a forced election continued without it.",
	}, func() float64 { return float64(r.keeper.Status().Kept) }))
	registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chord_replaying_records",
		Help: "Records that this peer has set aside, and has yet to give back to the ring.",
	}, func() float64 { return float64(r.keeper.Status().Replaying) }))
	registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chord_offline_writes",
		Help: "Records that this peer has written or copied without a quorum, and has yet to give to the ring.",
	}, func() float64 { return float64(r.Data.Aside.OfflineWrites()) }))
	hooks := forced.Hooks{Electing: r.electing, Elected: r.elected, SetAside: r.setAside, Refuses: s.Peers.Internal(contract.InModule{}).Refuses}
	if s.PeerToPeer {
		r.replaced = make(replacedCollections, maxReplaced)
		hooks.Abandoning, hooks.FreePages, hooks.Shared = r.abandoning, r.replaced.add, r.offline.Shared
	}
	if s.PeerToPeer && s.WorkOffline {
		hooks.Replacing = r.offline.Replacing
	}
	s.Core.Internal(contract.InModule{}).SetForcedHooks(hooks)
	return r
}

// Run runs the background tasks of a peer until ctx ends. client returns a ring client that accepts no offline answer.
func (r *Replica) Run(ctx context.Context, client func() (*rpc.Client, error)) {
	if !r.PeerToPeer {
		return
	}
	var tasks sync.WaitGroup
	tasks.Go(func() { r.replay(ctx) })
	tasks.Go(func() { r.confirmReplays(ctx) })
	tasks.Go(func() { r.offline.Run(ctx) })
	tasks.Go(func() { r.offline.DropReplaced(ctx) })
	tasks.Go(func() { r.freeOverwritten(ctx, client) })
	tasks.Go(func() { r.shareAlways(ctx, client) })
	tasks.Go(func() { r.replaced.free(ctx) })
	tasks.Wait()
}

// Keeper returns what holds the records that were set aside.
func (r *Replica) Keeper() setaside.Keeper { return r.keeper }

func recordOf(e forced.Election) *chordv1.ForcedElection {
	empty := forced.Share(e.Reopened)
	return &chordv1.ForcedElection{
		AtMs: time.Now().UnixMilli(), Share: empty + forced.Share(e.Continued), EmptyShare: empty, Missed: e.Missed,
		SalvagedShare: forced.Share(e.Salvaged), Damaged: e.Damaged, Replay: losses.ReplayOf(e.Loss),
	}
}

func (r *Replica) electing(e forced.Election) {
	if r.Data.OnDisk() { // also in a cache, because this server's --forget-dead may be a mistake
		r.Losses.Ledger.Add(recordOf(e))
		r.Losses.Flush()
	}
}

func (r *Replica) elected(e forced.Election) {
	record, older := recordOf(e), forced.Share(e.Older)
	line := r.Log.Warn().Float64("share", record.GetShare()).Float64("empty_share", record.GetEmptyShare()).Strs("missing", e.Missed)
	if older > 0 {
		r.Log.Warn().Float64("older_share", older).Msg("forced election: some keys have no surviving replica, and continue with an older copy")
	}
	if len(e.Damaged) > 0 {
		r.Log.Warn().Strs("damaged", e.Damaged).Int("ranges_without_intact_copy", len(e.Salvaged)).
			Msg("forced election: giving up the records in corrupt blocks; their keys keep the newest value that any replica can read")
	}
	if len(e.Reopened) > 0 {
		r.reopened.Inc()
		line.Msg("forced election: some keys have no surviving replica, and start empty")
	} else {
		r.continued.Inc()
		line.Msg("forced election: continuing with the surviving replicas; writes that reached only the missing servers are lost")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.emptied, r.older, r.salvaged = r.emptied+record.GetEmptyShare(), r.older+older, append(r.salvaged, e.Salvaged...)
	if !r.Losses.cache {
		return
	}
	r.latest = append(r.latest, record)
	r.latest = r.latest[max(0, len(r.latest)-maxForcedElections):]
}

// Shares returns the sums of all shares of the ring that have started empty, and that have continued with an older copy.
func (r *Replica) Shares() (emptied, older float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.emptied, r.older
}

// TakeSalvaged returns the share of the ring that has continued without an intact copy since the last call.
func (r *Replica) TakeSalvaged() float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	share := forced.Share(r.salvaged)
	r.salvaged = nil
	return share
}

func (r *Replica) setAside(ctx context.Context, arc ring.Arc, inherited bool) error {
	add := r.keeper.Add
	if inherited && r.replayer != nil {
		add = r.replayer.AddInherited
	}
	added, err := add(ctx, r.Data.Records, arc)
	deleted := errors.Is(err, node.ErrStoreFull) && !r.Data.OnDisk()
	if r.replayer != nil && (deleted || arcset.Overlaps(r.Data.Records.Lost(), arc)) {
		r.cannotReplay()
	}
	switch {
	case deleted:
		// Nobody can add memory without a restart, which would lose the records anyway.
		r.Log.Error().Stringer("range", arc).Int("records", added).Msg("the ring has continued without this replica; there was memory to set only some of its records aside, and the rest are deleted")
		return nil
	case err != nil:
		r.throttle.Do("set aside", func() {
			r.Log.Error().Stringer("range", arc).Err(err).Msg("the ring has continued without this replica, which cannot be refilled until it has set its records aside")
		})
	case added > 0 && r.replayer != nil:
		r.Log.Info().Stringer("range", arc).Int("records", added).Msg("the ring has continued without this replica, so its records were set aside, and will be replayed")
	case added > 0:
		r.Log.Warn().Stringer("range", arc).Int("records", added).Msg(`the ring has continued without this replica, so its records were set aside; "chord doctor" shows how to export or discard them`)
	}
	return err
}

// Status returns the forced elections that operators must know about, and the records that are set aside.
func (r *Replica) Status() *chordv1.ForcedStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := func(e *chordv1.ForcedElection) bool {
		return time.Since(time.UnixMilli(e.GetAtMs())) > forcedElectionAge
	}
	aside := r.keeper.Status()
	status := &chordv1.ForcedStatus{
		Elections: append(slices.DeleteFunc(slices.Clone(r.latest), old), r.Losses.Open()...),
		SetAside:  aside.Kept, Conflicts: aside.Conflicts, Replaying: aside.Replaying,
	}
	if aside.Err != nil {
		status.ReplayError = strings.ToValidUTF8(aside.Err.Error(), "?")
	}
	return status
}
