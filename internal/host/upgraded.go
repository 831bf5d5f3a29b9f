package host

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/host/upgrade"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

const (
	// upgradeWait limits how long the first check of the other servers' releases may delay the frontends.
	upgradeWait = time.Second
	// smallRing is the number of peers up to which every server surveys the ring itself.
	smallRing = 32
)

// upgradeRing implements upgrade.Ring.
type upgradeRing struct {
	p        *process
	throttle telemetry.Throttle
	waiting  bool // the log says that another server is old
}

// watchReleases makes the tracker check each server that becomes a ring neighbor.
func (p *process) watchReleases(events *node.Events) {
	next := events.NeighborsChanged
	events.NeighborsChanged = func(before, after ring.View) {
		next(before, after)
		succs := after.Succs
		if p.gossipShowsOldServers() {
			succs = succs[:min(len(succs), 1)]
		}
		for _, r := range append([]ring.Ref{after.Pred}, succs...) {
			if r.Addr != "" && r.Addr != p.local.Addr && r != before.Pred && !slices.Contains(before.Succs, r) {
				p.upgrade.Hint(r.Addr)
			}
		}
	}
}

// gossipShowsOldServers reports whether the tracker only has to notice an old server that enters the ring, and hears of
// that by gossip. If the old server does not gossip, its nearest neighbors still check it.
func (p *process) gossipShowsOldServers() bool {
	step := p.upgrade.Step()
	return p.gossipListener != nil && p.upgrade.Complete() && step.Stable() && step.Format() == dataformat.Current
}

// checkUpgrade lets the first Redis commands run at the owner and in the current data format, if all servers support
// that and respond promptly.
func (p *process) checkUpgrade(ctx context.Context) {
	if !p.upgrade.Complete() || !p.upgrade.Step().Stable() {
		ctx, cancel := context.WithTimeout(ctx, upgradeWait)
		defer cancel()
		p.upgrade.Check(ctx)
	}
}

func (r *upgradeRing) Greet(ctx context.Context, addrs []string) []node.Greeting {
	return r.p.member.Greet(ctx, addrs)
}

func (r *upgradeRing) Known() []string { return r.p.core.Known() }

// Surveys chooses the owner of position 0 in a large ring.
func (r *upgradeRing) Surveys() bool {
	return len(r.Known()) <= smallRing || slices.ContainsFunc(r.p.core.Nodes(), func(n ring.Ref) bool {
		view, err := r.p.core.Neighbors(n.ID)
		return err == nil && view.Arc().Contains(ring.ID{})
	})
}

func (r *upgradeRing) Changed(state upgrade.State) {
	switch waiting := len(state.Old) > 0; {
	case waiting && !r.waiting:
		r.waiting = true
		r.p.log.Info().Str("peer", state.Old[0].Addr).Msg("another server runs an older build; Redis commands run on the server that receives them until all servers are upgraded")
	case state.Complete && (r.waiting || r.p.local.Identity.Incarnation > 1): // a new server has nothing to upgrade
		r.waiting = false
		r.p.log.Info().Msg("all servers are upgraded; Redis commands now run at the owner of their keys")
	}
	r.p.data.SaveUpgradeState(state)
}

func (r *upgradeRing) Stepped(step dataformat.Step) error {
	if err := r.p.data.SaveFormatStep(step); err != nil {
		r.throttle.Do("format", func() { r.p.log.Error().Err(err).Msg("cannot save the ring's data format") })
		return fmt.Errorf("save the ring's data format: %w", err)
	}
	stage := step.Stage()
	switch {
	case step.Format() > r.p.upgrade.Format() && r.p.local.Identity.Incarnation > 1: // a new server has nothing to upgrade
		r.p.log.Info().Msgf("the ring now uses data format %d, and refuses servers that cannot read it", step.Format())
	case stage == dataformat.Held:
		r.p.log.Info().Msgf(`the ring is held at data format %d, and admits older servers; "chord data-format %d" undoes that`, step.Format(), dataformat.Current)
	default:
		r.p.log.Debug().Stringer("stage", stage).Msg("the ring is switching its data format")
	}
	return nil
}

func (r *upgradeRing) Limits() dataformat.Limits { return r.p.cfg.limits(r.p.budget) }

func (r *upgradeRing) Members(ctx context.Context) ([]string, error) { return r.p.member.Members(ctx) }

func (r *upgradeRing) Drain(ctx context.Context, format int) (clean bool, refusal string) {
	d := formatDrain{local: r.p.local, core: r.p.core, records: r.p.data.Records, localClient: r.p.localClient, limits: r.p.upgrade.Limits().Format8}
	var err error
	if format == redo.Format {
		clean, err = d.drainRedo(ctx)
	} else {
		clean, refusal, err = d.findOversized(ctx)
	}
	switch {
	case refusal != "":
		r.p.log.Warn().Str("reason", refusal).Msgf("the ring cannot return to data format %d", format-1)
	case err != nil && ctx.Err() == nil:
		r.throttle.Do("drain", func() {
			r.p.log.Warn().Err(err).Msgf("could not convert all records to data format %d; retrying", format-1)
		})
	}
	return clean && err == nil, refusal
}
