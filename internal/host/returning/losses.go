package returning

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/host/datadir"
	"github.com/chordkv/chord/internal/host/losses"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// Losses is a server's losses.Ledger, which it saves in its data directory and shares with its successors.
type Losses struct {
	Ledger *losses.Ledger

	cache    bool // the operator has accepted in advance that the ring loses keys
	data     *datadir.Dir
	local    *rpc.Local
	core     *node.Process
	peers    *rpc.Peers
	log      zerolog.Logger
	throttle telemetry.Throttle
}

// RecallLosses continues the ledger of the server's previous run.
func RecallLosses(cache bool, data *datadir.Dir, local *rpc.Local, core *node.Process, peers *rpc.Peers, log zerolog.Logger) *Losses {
	l := &Losses{cache: cache, data: data, local: local, core: core, peers: peers, log: log}
	saved, err := data.Losses()
	l.Ledger = losses.New(l, saved)
	if err != nil {
		log.Error().Err(err).Str("file", datadir.LossesName).Msg("cannot read the record of past losses; reporting that any key may have lost writes")
		// Package doctor tells this entry from an election by the fields that it leaves empty.
		l.Ledger.Add(&chordv1.ForcedElection{AtMs: time.Now().UnixMilli(), Share: 1})
	}
	l.ReportIncomplete()
	return l
}

// Metric returns the number of unacknowledged losses.
func (l *Losses) Metric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chord_unacknowledged_losses",
		Help: "Forced elections in the whole ring that may have lost writes, and that no operator has acknowledged. Those of a cache do not count.",
	}, func() float64 { return float64(len(slices.DeleteFunc(slices.Clone(l.Open()), losses.IsHold))) })
}

// Open returns the losses that await an acknowledgement. A cache on disk keeps its ledger to itself until it
// restarts without --forget-dead.
func (l *Losses) Open() []*chordv1.ForcedElection {
	if l.cache && l.data.OnDisk() {
		return nil
	}
	return l.Ledger.Open()
}

// ReportIncomplete records a loss for each incomplete store, once the server knows its ring.
func (l *Losses) ReportIncomplete() {
	if _, member := l.local.Cluster(); !member {
		return
	}
	for _, store := range l.data.IncompleteStores() {
		l.log.Error().Str("dir", store).Msg("the ring continues with a store that was salvaged or missing, so any key may have lost writes")
		// Package doctor tells this entry from an election by the fields that it leaves empty.
		l.Ledger.Add(&chordv1.ForcedElection{AtMs: time.Now().UnixMilli(), Share: 1, Damaged: []string{l.local.Addr}})
		err := l.Ledger.Flush()
		if err == nil {
			err = datadir.ClearIncomplete(store)
		}
		if err != nil { // the next start reports the loss again
			l.log.Error().Err(err).Msg("cannot write to the data directory")
		}
	}
}

// Flush only logs a failure, so that a full disk fails neither a recovery nor a shutdown.
func (l *Losses) Flush() {
	if err := l.Ledger.Flush(); err != nil {
		l.log.Error().Err(err).Msg("cannot write to the data directory")
	}
}

// Run saves and shares the ledger until ctx ends.
func (l *Losses) Run(ctx context.Context) {
	l.Ledger.Run(ctx, func(err error) {
		l.throttle.Do("losses", func() { l.log.Error().Err(err).Msg("cannot write to the data directory; retrying") })
	})
}

// Save implements losses.Server.
func (l *Losses) Save(r *chordv1.LossRecord) error {
	cluster, _ := l.local.Cluster()
	return l.data.SaveLosses(cluster, r)
}

// Peers returns the successors, because those are members of this ring, and lead to all other members.
func (l *Losses) Peers() (addrs []string) {
	if len(l.Open()) == 0 {
		return nil
	}
	for _, n := range l.core.Status().Nodes {
		for _, next := range n.View.Succs {
			if next.Addr != l.local.Addr && !slices.Contains(addrs, next.Addr) {
				addrs = append(addrs, next.Addr)
			}
		}
	}
	return addrs
}

// Share implements losses.Server.
func (l *Losses) Share(ctx context.Context, addr string, r *chordv1.LossRecord) (*chordv1.LossRecord, error) {
	return l.peers.ShareLosses(ctx, addr, r)
}
