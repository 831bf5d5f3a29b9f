package node

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// rememberInterval is the time between two searches for disconnected servers. Each search also saves the known
	// peers, which costs a few disk syncs.
	rememberInterval = 15 * time.Second
	// rememberDelay is the time from a change of neighbors until the peers are saved, so that one save covers many
	// changes.
	rememberDelay = 200 * time.Millisecond
)

// peerWatcher is the state of the background task that Joiner.Remember starts.
type peerWatcher struct {
	Joiner
	noting atomic.Bool // a save is scheduled

	// The address lists from the previous search: the peers that the server knows, the peers that discovery returned,
	// and the discovered peers that are not known. They are cached because they rarely change.
	known, named, unknownAddrs []string
}

// Remember starts a background task that keeps the server connected to its ring. The task periodically saves the
// addresses of known peers, and searches for servers that have become disconnected from the ring.
//
// The task also saves the addresses soon after the server gets a different neighbor on the ring. Without that early
// save, a server that crashes shortly after creating a ring could restart with no saved peers. It would then assume
// that it is the ring's only server.
func (j *Joiner) Remember() {
	r := &peerWatcher{Joiner: *j}
	j.Process.peerWatcher.Store(r)
	if cluster, known := j.Around.Cluster(); known {
		j.Process.enroll(cluster)
	}
	j.Process.env.Every(0, func(ctx context.Context) time.Duration {
		r.Note()
		r.meet(ctx)
		return cmp.Or(r.Interval, rememberInterval)
	})
}

// Note saves the addresses of the server's known peers, and records that the server is alive. A background task does
// this periodically; see [Joiner.Remember]. Call Note yourself before shutting down.
func (j *Joiner) Note() {
	j.notePeers()
	j.Around.SetAlive()
}

func (j *Joiner) notePeers() {
	if known := j.Process.ring.Known(); len(known) > 0 {
		j.Around.SetPeers(known)
	}
}

// noteSoon schedules a save of the known peers after rememberDelay. It is called when the neighbors change.
func (p *Process) noteSoon() {
	r := p.peerWatcher.Load()
	if r == nil || !r.noting.CompareAndSwap(false, true) {
		return
	}
	p.env.Runtime.AfterFunc(rememberDelay, func() {
		r.noting.Store(false)
		if p.env.Context.Err() == nil {
			r.notePeers()
		}
	})
}

// meet merges the server's ring with another ring of the same cluster. A second ring can result from a network
// partition, or from servers that found no peer when they started. meet picks a random address that discovery has
// returned but that the server does not know as a peer. If a ring member responds there, meet calls Process.Meet.
func (r *peerWatcher) meet(ctx context.Context) {
	p := r.Process
	if !p.env.Ready() || p.env.Config.PlainMaintenance || p.env.Backoff() > 0 { // all servers would call the same seeds
		return
	}
	named, known := r.Around.Look(ctx).Addrs, p.ring.Known()
	if !sameList(named, r.named) || !sameList(known, r.known) {
		r.named, r.known = named, known
		r.unknownAddrs = slices.DeleteFunc(slices.Clone(named), func(addr string) bool { return slices.Contains(known, addr) })
	}
	if len(r.unknownAddrs) == 0 {
		return
	}
	unknownAddr := r.unknownAddrs[p.env.Runtime.Uint64()%uint64(len(r.unknownAddrs))]
	s, err := r.survey(ctx, []string{unknownAddr})
	if err != nil && p.env.Events.WrongCluster != nil {
		p.env.Events.WrongCluster(err)
	}
	for _, m := range s.members {
		p.ring.Meet(ctx, m.Addr)
	}
}

// sameList reports whether two immutable slices are the same slice in memory.
func sameList(a, b []string) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
