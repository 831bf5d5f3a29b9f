package host

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/doctor"
	"github.com/chordkv/chord/internal/host/telemetry"
)

// readiness says whether clients should be sent to the server. With settled, it also says whether the next server may
// be stopped. /readyz and "chord status --check" both use it.
func (a *admin) readiness(ctx context.Context, settled bool) telemetry.Readiness {
	var isolated error
	if a.core.Ready() {
		isolated = a.core.CheckQuorum(ctx)
	}
	status := a.core.Status()
	status.Ready = status.Ready && a.doorsListen.Load()
	r := telemetry.Assess(status, a.member.whyOutside(), isolated, a.server.Draining())
	if !settled {
		return r
	}
	outOfSync := isolated // asking the same servers again would only double the wait
	if isolated == nil {
		outOfSync = a.core.CheckReplicas(ctx)
	}
	return r.WithSettled(outOfSync, time.Since(a.started), a.core.Alone())
}

// logReady says that everything is up.
func (p *process) logReady() {
	e := p.log.Info().Str("listen", p.listener.Addr().String()).Str("advertise", p.local.Addr)
	if p.admin.listener != nil {
		e = e.Str("admin", "http://"+p.admin.listener.Addr().String()+"/")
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
	if p.data.dir != nil {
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
