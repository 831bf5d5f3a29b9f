package host

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/host/upgrade"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

const (
	// upgradeName is the file in the data directory that holds the upgrade.State.
	upgradeName = "upgrade.json"
	// upgradeWait limits how long the first check of the other servers' releases may delay the frontends.
	upgradeWait = time.Second
	// smallRing is the number of peers up to which every server surveys the ring itself.
	smallRing = 32
)

// upgradeRing implements upgrade.Ring.
type upgradeRing struct {
	*process
	waiting bool // the log says that another server is old
}

// newUpgradeTracker returns a tracker that continues where the server's previous run ended.
func (p *process) newUpgradeTracker() *upgrade.Tracker {
	var state upgrade.State
	if p.data.dir != nil {
		text, err := os.ReadFile(filepath.Join(p.cfg.Data, upgradeName))
		if err == nil {
			err = json.Unmarshal(text, &state)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			state = upgrade.State{}
			p.log.Warn().Err(err).Str("file", upgradeName).Msg("cannot read whether all servers are upgraded; asking the other servers instead")
		}
	}
	tracker := upgrade.New(&upgradeRing{process: p}, state, p.data.formatStep())
	if p.cfg.HoldDataFormat != 0 {
		tracker.HoldUpgrade()
	}
	return tracker
}

// watchReleases makes the tracker check each server that becomes a ring neighbor.
func (p *process) watchReleases(events *node.Events) {
	next := events.NeighborsChanged
	events.NeighborsChanged = func(before, after ring.View) {
		next(before, after)
		for _, r := range append([]ring.Ref{after.Pred}, after.Succs...) {
			if r.Addr != "" && r.Addr != p.local.Addr && r != before.Pred && !slices.Contains(before.Succs, r) {
				p.upgrade.Hint(r.Addr)
			}
		}
	}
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
	return r.member.joiner().Greet(ctx, addrs)
}

func (r *upgradeRing) Known() []string { return r.core.Known() }

// Surveys chooses the owner of position 0 in a large ring.
func (r *upgradeRing) Surveys() bool {
	return len(r.Known()) <= smallRing || slices.ContainsFunc(r.core.Nodes(), func(n ring.Ref) bool {
		view, err := r.core.Neighbors(n.ID)
		return err == nil && view.Arc().Contains(ring.ID{})
	})
}

func (r *upgradeRing) Members(ctx context.Context) (addrs []string, err error) {
	if !r.core.Ready() { // the server would find only itself
		return nil, node.ErrNotReady
	}
	c, err := r.localClient.client()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	nodes, err := c.Ring(ctx, nil)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		addrs = append(addrs, n.Node.Addr)
	}
	// The ring drops a server as soon as it is down, but replica sets wait for it.
	promises, err := r.data.records.Deeds()
	if err != nil {
		return nil, err
	}
	self := r.core.Nodes()[0].ID
	isSelf := func(m node.Member) bool { return m.Process == self }
	for _, d := range promises {
		for _, m := range d.Group {
			if !isSelf(m) && slices.ContainsFunc(d.Group, isSelf) {
				addrs = append(addrs, m.Addr)
			}
		}
	}
	slices.Sort(addrs)
	return slices.DeleteFunc(slices.Compact(addrs), func(addr string) bool { return addr == r.local.Addr }), nil
}

func (r *upgradeRing) Changed(state upgrade.State) {
	switch waiting := len(state.Old) > 0; {
	case waiting && !r.waiting:
		r.waiting = true
		r.log.Info().Str("peer", state.Old[0].Addr).Msg("another server runs an older build; Redis commands run on the server that receives them until all servers are upgraded")
	case state.Complete && (r.waiting || r.local.Identity.Incarnation > 1): // a new server has nothing to upgrade
		r.waiting = false
		r.log.Info().Msg("all servers are upgraded; Redis commands now run at the owner of their keys")
	}
	text, err := json.Marshal(state)
	if err == nil {
		err = r.data.keep(upgradeName, append(text, '\n'))
	}
	if err != nil {
		r.log.Warn().Err(err).Msg("cannot save whether all servers are upgraded")
	}
}
