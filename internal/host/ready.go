package host

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/host/frontend"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/observe/doctor"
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
