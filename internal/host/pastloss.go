package host

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/chordkv/chord/internal/host/losses"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// lossesName is the file in the data directory that holds the record of package losses.
const lossesName = "losses.json"

var lossesFile = mirrored{lossesName, func(line []byte) error {
	_, err := parseLosses(line)
	return err
}}

func parseLosses(line []byte) (*chordv1.LossRecord, error) {
	saved := new(chordv1.LossRecord)
	return saved, protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(line, saved)
}

// isCache reports whether the operator has accepted in advance that the ring loses keys.
func (c Config) isCache() bool { return c.Store == StoreMemory || c.ForgetDead > 0 && !c.PeerToPeer }

// openLosses returns the losses that await an acknowledgement. A cache on disk keeps its ledger to itself until it
// restarts without --forget-dead.
func (e *env) openLosses() []*chordv1.ForcedElection {
	if e.cfg.isCache() && e.cfg.Store != StoreMemory {
		return nil
	}
	return e.losses.Open()
}

// recallLosses creates the server's ledger.
func (p *process) recallLosses(registry *prometheus.Registry) {
	saved, err := p.savedLosses()
	p.losses = losses.New(ledgerServer{p}, saved)
	if err != nil {
		p.log.Error().Err(err).Str("file", lossesName).Msg("cannot read the record of past losses; reporting that any key may have lost writes")
		// Package doctor tells this entry from an election by the fields that it leaves empty.
		p.losses.Add(&chordv1.ForcedElection{AtMs: time.Now().UnixMilli(), Share: 1})
	}
	registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chord_unacknowledged_losses",
		Help: "Forced elections in the whole ring that may have lost writes, and that no operator has acknowledged. Those of a cache do not count.",
	}, func() float64 { return float64(len(slices.DeleteFunc(slices.Clone(p.openLosses()), losses.IsHold))) }))
}

func (p *process) savedLosses() (*chordv1.LossRecord, error) {
	line, err := p.recallMirrored(lossesFile)
	if line == nil {
		return nil, err
	}
	saved, err := parseLosses(line)
	if cluster, _ := p.data.dir.Cluster(); !bytes.Equal(saved.GetCluster(), cluster[:]) { // the server has started over
		return nil, err
	}
	return saved, err
}

// flushLosses only logs a failure, so that a full disk fails neither a recovery nor a shutdown.
func (e *env) flushLosses() {
	if err := e.losses.Flush(); err != nil {
		e.log.Error().Err(err).Msg("cannot write to the data directory")
	}
}

func (p *process) keepLosses(ctx context.Context) {
	p.losses.Run(ctx, func(err error) {
		p.logThrottle.Do("losses", func() { p.log.Error().Err(err).Msg("cannot write to the data directory; retrying") })
	})
}

// ledgerServer implements losses.Server.
type ledgerServer struct{ p *process }

func (s ledgerServer) Save(r *chordv1.LossRecord) error {
	cluster, _ := s.p.local.Cluster()
	text, err := protojson.Marshal(&chordv1.LossRecord{
		Open: r.GetOpen(), Acknowledged: r.GetAcknowledged(), Confirmations: r.GetConfirmations(), Partners: r.GetPartners(), Cluster: cluster[:],
	})
	if err != nil {
		return err
	}
	return lossesFile.write(s.p.data, text)
}

// Peers returns the successors, because those are members of this ring, and lead to all other members.
func (s ledgerServer) Peers() (addrs []string) {
	if len(s.p.openLosses()) == 0 {
		return nil
	}
	for _, n := range s.p.core.Status().Nodes {
		for _, next := range n.View.Succs {
			if next.Addr != s.p.local.Addr && !slices.Contains(addrs, next.Addr) {
				addrs = append(addrs, next.Addr)
			}
		}
	}
	return addrs
}

func (s ledgerServer) Share(ctx context.Context, addr string, r *chordv1.LossRecord) (*chordv1.LossRecord, error) {
	return s.p.member.peers.ShareLosses(ctx, addr, r)
}
