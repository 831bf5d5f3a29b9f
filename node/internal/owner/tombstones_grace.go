package owner

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/node/kv"
)

// gracePoll is the result of asking other servers for their tombstone grace periods. It is immutable.
type gracePoll struct {
	grace        time.Duration // in effect on this server, or kv.KeptForever
	responded    []kv.Member
	threatened   bool // tombstones will soon stop the writes on one of those servers
	began, ended time.Time
}

// reached reports whether all other replicas of a range have responded.
func (p *gracePoll) reached(rng *Range) bool {
	return !slices.ContainsFunc(rng.Group[1:], func(m kv.Member) bool { return !kv.Has(p.responded, m) })
}

// pollGrace finds out which replicas of this server's key ranges respond, and which grace period is in effect.
//
// A server with the default grace period adopts the longest period among its replicas and ring neighbors. Any of those
// servers may become the owner of a key, and then accepts retries for as long as it expects tombstones to be kept.
func (o *Owner) pollGrace(ctx context.Context) *gracePoll {
	var addrs []string
	for _, rng := range o.Ranges.All() {
		for _, m := range rng.Group {
			addrs = append(addrs, m.Addr)
		}
	}
	p := &gracePoll{grace: o.Config.TombstoneGrace, began: o.Runtime.Now()}
	adapts := o.Config.AdaptsTombstoneGrace()
	if adapts {
		unknown, longest := o.neighborGraces()
		addrs, p.grace = append(addrs, unknown...), max(p.grace, longest)
	}
	slices.Sort(addrs)
	addrs = slices.DeleteFunc(slices.Compact(addrs), func(addr string) bool { return addr == "" || addr == o.Address })

	responses := make([]kv.Granted, len(addrs))
	o.Runtime.Gather(len(addrs), func(i int) (err error) {
		responses[i], err = o.replica.CallProbe(ctx, kv.Member{Addr: addrs[i]})
		return err
	}, nil, func(i int, err error) (enough bool) {
		if err == nil {
			p.responded = append(p.responded, responses[i].Member)
			p.threatened = p.threatened || responses[i].Headroom.Threatened
			if adapts {
				grace := cmp.Or(responses[i].TombstoneGrace, kv.FormerTombstoneGrace)
				o.graces.set(addrs[i], grace)
				p.grace = max(p.grace, grace)
			}
		}
		return false
	})
	p.ended = o.Runtime.Now()
	o.polled.Store(p)
	return p
}

// neighborGraces returns the ring neighbors that must be asked for their grace period, and the longest period of the
// others. Asking all successors in every poll would keep a server connected to more than a hundred others. If gossip
// reports their restarts, each is therefore asked only once.
func (o *Owner) neighborGraces() (unknown []string, longest time.Duration) {
	var addrs []string
	for _, n := range o.Nodes {
		for _, r := range n.Snap.Load().Neighbors() {
			addrs = append(addrs, r.Addr)
		}
	}
	known := o.graces.retain(addrs)
	if _, gossips := o.ring.PresumedView(o.Nodes[0].Self.ID); !gossips {
		return addrs, 0
	}
	for _, addr := range addrs {
		if grace, ok := known[addr]; ok {
			longest = max(longest, grace)
		} else {
			unknown = append(unknown, addr)
		}
	}
	return unknown, longest
}

// TombstoneGrace returns the grace period that is in effect, or 0 if tombstones are kept forever.
func (o *Owner) TombstoneGrace() time.Duration {
	switch p := o.polled.Load(); {
	case p == nil:
		return o.Config.TombstoneGrace
	case p.grace == kv.KeptForever:
		return 0
	default:
		return p.grace
	}
}
