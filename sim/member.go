package sim

import (
	"context"
	"slices"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
)

// This file provides the environment that a server needs to find its ring.

// surroundings implements node.Surroundings for the servers of a host.
type surroundings struct{ h *Host }

var _ node.Surroundings = surroundings{}

// Hello implements node.Surroundings.
func (a surroundings) Hello(ctx context.Context, addr string) (node.Hello, error) {
	return hostPeers(a).hello(ctx, addr)
}

// Look implements node.Surroundings: by the seeds, and the peers that the disk remembers.
func (a surroundings) Look(context.Context) node.Lookout {
	if looking := a.h.w.options.looking; looking != nil {
		looking(a.h)
	}
	t := a.h.trait()
	if t.named == nil {
		t.named = slices.Concat(t.seeds, t.known)
		slices.Sort(t.named)
		t.named = slices.DeleteFunc(slices.Compact(t.named), func(addr string) bool { return addr == a.h.addr })
	}
	return node.Lookout{Addrs: t.named}
}

// Announce implements node.Surroundings.
func (a surroundings) Announce(all *node.Assembly) { a.h.trait().assembly = all }

// SetFounders implements node.Surroundings: what it announces stays.
func (surroundings) SetFounders([]node.Candidate) error { return nil }

// Cluster implements node.Surroundings.
func (a surroundings) Cluster() (node.ClusterID, bool) {
	if a.h.trait().wasPart {
		return a.h.w.cluster, true
	}
	return node.ClusterID{}, false
}

// SetCluster implements node.Surroundings. All processes of a world belong to one cluster, that of its first ring:
// there is no operator who would keep two apart.
func (a surroundings) SetCluster(id node.ClusterID, others []string) error {
	if a.h.w.cluster.IsZero() {
		a.h.w.cluster = id
	}
	t := a.h.trait()
	if t.wasPart = true; len(t.known) == 0 {
		a.SetPeers(others)
	}
	return nil
}

// SetPeers implements node.Surroundings.
func (a surroundings) SetPeers(addrs []string) {
	if t := a.h.trait(); len(addrs) != len(t.known) || len(addrs) > 0 && &addrs[0] != &t.known[0] { // nobody changes a list
		t.known, t.named = addrs, nil
	}
}

// joiner returns the procedure by which the host's server finds its ring.
func (h *Host) joiner() *node.Joiner {
	t := h.trait()
	o := &h.w.options
	return &node.Joiner{Process: h.process, Around: surroundings{h}, Seeds: t.seeds, Expect: t.expect, Interval: o.Reunite, Placement: o.Placement}
}

// enter makes the process a member of a ring.
func (h *Host) enter() error {
	w := h.joiner()
	if err := w.Enter(context.Background()); err != nil {
		return err
	}
	w.Remember()
	h.trait().remembers = true
	return nil
}

// SetAlive implements node.Surroundings.
func (surroundings) SetAlive() {}

// hello is what the process says about itself.
func (h *Host) hello() *node.Hello {
	p, cfg := h.process, &h.w.options.Config
	write, read := cfg.Quorums()
	a := &node.Hello{
		Addr: h.addr, Process: h.Identity(), Member: p.Ready(), Nodes: p.Nodes(), Clock: h.Now(),
		Replicas: cfg.Replicas, WriteQuorum: write, ReadQuorum: read, Placement: h.w.options.Placement,
	}
	if h.w.options.keepsTime {
		a.SettlesTime, a.RingTime = true, p.RingTime().Agreed
		a.MajorityTime = p.Internal(contract.InModule{}).MajorityTime()
	}
	if t := h.traits; a.Member || t != nil && t.wasPart {
		a.Cluster = h.w.cluster
	}
	if t := h.traits; t != nil {
		t.assembly.Tell(a)
	}
	return a
}
