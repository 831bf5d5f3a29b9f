package replica

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/treediff"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// The Call methods send the RPCs of elections and repairs, each with its own deadline. ApplyAt, FetchFrom and the Start
// methods send the RPCs of client operations, which share deadlines so that an operation needs no timer of its own.

const (
	// repairPatience multiplies the time that a repair or an election has for a large value. Several of them can share a
	// link, and each must advance even where a write of that value would time out.
	repairPatience = 4
	// slowFetchTime is how long a timeout of CallFetch lengthens the next calls to the same server.
	slowFetchTime = 10 * time.Minute
)

// CallGrant calls Grant on a replica, which may be this server. It fails without an RPC if the replica is suspected to
// be down.
func (r *Replica) CallGrant(ctx context.Context, to kv.Member, ballot kv.Ballot, arcs []ring.Arc) (kv.Granted, error) {
	if to.Addr == r.Address {
		return r.Grant(ctx, to, ballot, arcs)
	}
	if r.Suspected(kv.RefOf(to)) {
		return kv.Granted{}, r.NotAsked(kv.RefOf(to))
	}
	return env.Ask(ctx, r.Env, kv.RefOf(to), func(ctx context.Context) (kv.Granted, error) {
		return contract.AcceptDamage(r.Peers.Grant(ctx, to, ballot, arcs))
	})
}

// CallProbe is like CallGrant, but calls Probe.
func (r *Replica) CallProbe(ctx context.Context, to kv.Member) (kv.Granted, error) {
	if to.Addr == r.Address {
		return r.probe(to)
	}
	if r.Suspected(kv.RefOf(to)) {
		return kv.Granted{}, r.NotAsked(kv.RefOf(to))
	}
	return env.Ask(ctx, r.Env, kv.RefOf(to), func(ctx context.Context) (kv.Granted, error) {
		return r.Peers.Probe(ctx, to)
	})
}

// CallSettle calls Settle on a replica, which may be this server.
func (r *Replica) CallSettle(ctx context.Context, to kv.Member, promises []kv.Promise) error {
	if to.Addr == r.Address {
		return r.Settle(ctx, to, promises)
	}
	return r.Call(ctx, kv.RefOf(to), r.Config.ReplicaTimeout+r.Lateness.Grace(to.Addr), func(ctx context.Context) error {
		return r.Peers.Settle(ctx, to, promises)
	})
}

// CallApply calls Apply on another server.
func (r *Replica) CallApply(ctx context.Context, to kv.Member, by kv.Ballot, records []kv.Record, replaces []kv.Version) ([]kv.Version, error) {
	large := r.Transit.Begin(records)
	defer r.Transit.End(large)
	extra := max(r.Transit.Delay(), repairPatience*dataformat.TransferTime(large))
	return env.AskLonger(ctx, r.Env, kv.RefOf(to), extra, func(ctx context.Context) ([]kv.Version, error) {
		return r.Peers.Apply(ctx, to, by, records, replaces)
	})
}

// ApplyAt stores records on a replica, which may be this server. It returns the versions that are stored afterward.
func (r *Replica) ApplyAt(to kv.Member, by kv.Ballot, records []kv.Record) ([]kv.Version, error) {
	if to.Addr == r.Address {
		return r.ApplyBy(by, records)
	}
	large := r.Transit.Begin(records)
	defer r.Transit.End(large)
	versions, err := r.Peers.Apply(r.RecordDeadlines.Get(r.Env), to, by, records, nil)
	return versions, r.JudgeRecords(kv.RefOf(to), r.RecordDeadlines.Timeout, err)
}

// FetchFrom calls Fetch on a replica, which may be this server. The result covers a nonempty prefix of wants, because a
// response is limited in size.
func (r *Replica) FetchFrom(to kv.Member, by kv.Ballot, wants []kv.Want) ([]kv.Found, error) {
	if to.Addr == r.Address {
		return r.Fetch(r.Context, to, by, wants)
	}
	began := r.Steady()
	found, err := r.Peers.Fetch(r.RecordDeadlines.Get(r.Env), to, by, wants)
	return found, r.judgeFetch(to, began, wants, found, err)
}

// judgeFetch returns the error of a Fetch that has ended with found or err.
func (r *Replica) judgeFetch(to kv.Member, began time.Time, wants []kv.Want, found []kv.Found, err error) error {
	if err := r.judgeRead(to, began, err); err != nil {
		return err
	}
	return cmp.Or(checkFound(wants, found), r.placeFound(found))
}

// judgeRead is like JudgeRecords, and also records the round-trip time of a read.
func (r *Replica) judgeRead(to kv.Member, began time.Time, err error) error {
	if err == nil || errors.Is(err, context.DeadlineExceeded) {
		r.RoundTrips.Observe(to.Addr, r.Steady().Sub(began))
	}
	return r.JudgeRecords(kv.RefOf(to), r.RecordDeadlines.Timeout, err)
}

// checkFound returns an error unless found answers a nonempty prefix of wants.
func checkFound(wants []kv.Want, found []kv.Found) error {
	if len(found) < 1 || len(found) > len(wants) {
		return errlike.New(kv.ErrInvalid, "the response covers %d keys, but the request had %d", len(found), len(wants))
	}
	for i := range found {
		if key := found[i].Record.Key; key != nil && !bytes.Equal(key, wants[i].Key) {
			return errlike.New(kv.ErrInvalid, "the response is for a different key")
		}
	}
	return nil
}

// CallFetch calls Fetch on another server. The size of the response is unknown, and an election must not wait long for a
// disk that hangs. Only after a timeout does it therefore allow for the largest value.
func (r *Replica) CallFetch(ctx context.Context, to kv.Member, by kv.Ballot, wants []kv.Want) ([]kv.Found, error) {
	extra := r.Transit.Delay()
	if r.slowFetches.Has(to.Addr, r.Steady()) {
		extra += repairPatience * dataformat.TransferTime(r.Config.MaxValueBytes)
	}
	found, err := env.AskLonger(ctx, r.Env, kv.RefOf(to), extra, func(ctx context.Context) ([]kv.Found, error) {
		return r.Peers.Fetch(ctx, to, by, wants)
	})
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		now := r.Steady()
		r.slowFetches.Add(to.Addr, now, now.Add(slowFetchTime))
	}
	return found, cmp.Or(err, r.placeFound(found))
}

// CallDigest calls Digest on another server.
func (r *Replica) CallDigest(ctx context.Context, to ring.Ref, arcs []ring.Arc) ([]kv.Summary, error) {
	began := r.Steady()
	sums, err := env.Ask(ctx, r.Env, to, func(ctx context.Context) ([]kv.Summary, error) {
		return r.Peers.Digest(ctx, to, arcs)
	})
	// Reads choose replicas by round-trip time. Before the first read, this RPC may be the only source of a sample.
	if err == nil && r.RoundTrips.Of(to.Addr) == 0 {
		r.RoundTrips.Observe(to.Addr, r.Steady().Sub(began))
	}
	return sums, err
}

// CallOutline calls Outline on another server.
func (r *Replica) CallOutline(ctx context.Context, to ring.Ref, arcs []ring.Arc, detail kv.Detail) ([]kv.Outline, error) {
	return env.Ask(ctx, r.Env, to, func(ctx context.Context) ([]kv.Outline, error) {
		return r.Peers.Outline(ctx, to, arcs, detail)
	})
}

// CallName calls Name on another server.
func (r *Replica) CallName(ctx context.Context, to ring.Ref, unnamed []kv.Unnamed) ([]kv.Entry, error) {
	entries, err := env.Ask(ctx, r.Env, to, func(ctx context.Context) ([]kv.Entry, error) {
		return r.Peers.Name(ctx, to, unnamed)
	})
	return entries, cmp.Or(err, r.placeEntries(entries))
}

// CallList lists a page of another server's entries. A shorter page is the last one. A page of large records takes
// several RPCs.
func (r *Replica) CallList(ctx context.Context, to ring.Ref, arc ring.Arc, from kv.Cursor, limit int) (entries []kv.Entry, err error) {
	// Bound: each iteration adds at least one entry.
	for len(entries) < limit {
		part, err := env.Ask(ctx, r.Env, to, func(ctx context.Context) ([]kv.Entry, error) {
			return r.Peers.List(treediff.WithShortPages(ctx), to, arc, from, limit-len(entries))
		})
		if err := cmp.Or(err, r.placeEntries(part)); err != nil {
			return nil, err
		}
		if len(part) == 0 {
			break
		}
		entries, from = append(entries, part...), part[len(part)-1].Cursor()
	}
	return entries, nil
}
