package serve

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// localCopy implements forced.Copy. A key range belongs to the copy if an owner has ever filled it, however long ago. The
// sweep clears Promise.Filled before it deletes a record, so a key that such a range lacks was missing at some time.
type localCopy struct{ *Server }

// Copy returns what a peer needs to work offline.
func (s *Server) Copy() forced.Copy { return localCopy{s} }

func (c localCopy) Offline() bool {
	switch {
	case !c.Config.WorkOffline:
		return false
	case c.Phase.Load() == env.Outside:
		return c.replica.Promises.Restored() && (c.Steady().Sub(c.started) >= c.Config.ForgetDead || mutant.OfflineEarly.On())
	}
	return c.owner.LongWithoutQuorum()
}

func (c localCopy) AtRisk() bool { return c.Config.WorkOffline && c.Ready() && c.owner.LacksKeys() }

func (c localCopy) Missing() (addrs []string) {
	var missing []kv.Member
	for _, n := range c.owner.Nodes {
		for _, closed := range n.ClosedArcs() {
			missing = append(missing, closed.Missed...)
		}
	}
	if c.Phase.Load() == env.Outside {
		for _, promise := range c.replica.Promises.Within(ring.FullArc()) {
			missing = append(missing, promise.Group...)
		}
	}
	for _, m := range slices.DeleteFunc(missing, c.replica.Self().Is) {
		addrs = append(addrs, m.Addr)
	}
	return slices.Compact(slices.Sorted(slices.Values(addrs)))
}

func (c localCopy) LacksQuorum(at ring.ID) bool {
	group, missing := c.replica.Promises.At(at).Group, c.Missing()
	responds := func(m kv.Member) bool { return !slices.Contains(missing, m.Addr) }
	return slices.ContainsFunc(group, c.replica.Self().Is) && !kv.Most(group, responds)
}

func (c localCopy) Check(op *kv.Op) (ring.ID, error) {
	if err := c.validate(op); err != nil {
		return ring.ID{}, err
	}
	// The ring may have applied a retried write, which must then get its result.
	if err := c.checkRecordSize(&kv.Record{Key: op.Key, Value: op.Value}, new(kv.Record), 0); err != nil && op.Kind == kv.OpPut && !op.Retry {
		return ring.ID{}, err
	}
	return c.PlaceOf(op.Key)
}

func (c localCopy) Read(at ring.ID, key []byte) (kv.Record, error) {
	reads, before := c.replica.GuardReads(), c.replica.Promises.At(at).Filled
	record, found, err := c.replica.Stored(at, key)
	if err != nil || found {
		return record, err
	}
	// Without the setting, the sweep leaves empty ranges marked as filled, although no owner updates them.
	filled := c.Config.WorkOffline && !before.IsZero() && !c.replica.Promises.At(at).Filled.IsZero()
	if !(filled && reads.IntactAt(at)) && !mutant.OfflineUnfilled.On() {
		return kv.Record{}, forced.ErrNoCopy
	}
	return kv.Record{}, nil
}

func (c localCopy) List(arc ring.Arc, from kv.Cursor, limit int) ([]kv.Entry, error) {
	filled := func() bool {
		return !slices.ContainsFunc(c.replica.Promises.Within(arc), func(p kv.Promise) bool { return p.Filled.IsZero() })
	}
	reads, before := c.replica.GuardReads(), filled()
	entries, err := c.replica.Store.List(arc, from, limit)
	if err == nil && !(before && filled() && reads.Intact(arc)) && !mutant.OfflineUnfilled.On() {
		return nil, forced.ErrNoCopy
	}
	return entries, err
}

func (c localCopy) Full() bool { return c.replica.Store.Writable() != nil }

func (c localCopy) Records() forced.Lister { return c.replica.Store }

// Covers assumes that a replica set with room takes in every peer that returns.
func (c localCopy) Covers(arc ring.Arc) bool {
	return slices.ContainsFunc(c.replica.Promises.Within(arc), func(p kv.Promise) bool {
		return !p.Filled.IsZero() || len(p.Group) > 0 && len(p.Group) < c.Config.Replicas
	})
}

func (c localCopy) Forced(at ring.ID) bool { return c.replica.Promises.At(at).Lineage.Forced != 0 }

func (c localCopy) Origin() uint64 { return forced.OfflineOrigin(c.replica.Clock.Origin) }

func (c localCopy) Others() []string { return c.ring.Known() }

func (c localCopy) Visible(r kv.Record) kv.Record { return c.replica.Lapsed(r) }

func (c localCopy) NextVersion(ctx context.Context, after kv.Version, previous uint64, op *kv.Op) (forced.Stamp, error) {
	clock := &c.replica.Clock
	unknown := clock.Known(c.Now()) // first, because the time may be confirmed at any moment
	t, err := clock.Provisional(ctx, after.Time, previous)
	if err == nil && op.TTL > 0 {
		err = clock.SetBack(clock.Read())
	}
	if err == nil && c.overdue(op.Deadline) {
		err = kv.ErrOverdue
	}
	v := kv.Version{Time: t, Origin: c.Origin()}
	if unknown != nil && op.TTL > 0 {
		return forced.Stamp{Version: v, Expires: op.Expiry(v), Unconfirmed: true}, err
	}
	return forced.Stamp{Version: v, Expires: clock.Expiry(op, v)}, err
}

func (c localCopy) Now() time.Time { return c.replica.Clock.Earliest() }

func (c localCopy) Correction(v kv.Version) (int64, bool) { return c.replica.Clock.Correction(v) }

func (c localCopy) Present(after kv.Version) (kv.Version, error) {
	v, err := c.replica.Clock.Next(after)
	return kv.Version{Time: v.Time, Origin: c.Origin()}, err
}
