package returning

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/conflict"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// A replay keeps a losing value on the peer's own disk, which needs no quorum. The peer then copies it to the ring; see
// package conflict. Each round compares the two places and keeps no state, so it also takes over the conflicts of earlier
// releases, and stores a conflict again that a forced election has lost.

const (
	// shareInterval is the shortest time between two rounds while the number of conflicts stays the same.
	shareInterval = 10 * time.Second
	// sharedAtOnce limits the concurrent operations of a round.
	sharedAtOnce = 16
)

// shareAlways runs rounds until ctx ends. They take at most half of the time, and a tenth while nothing changes.
func (r *Replica) shareAlways(ctx context.Context, client func() (*rpc.Client, error)) {
	var seen int64
	var took, waited time.Duration
	// Bound: the loop ends with ctx.
	for r.Live.Sleep(ctx, time.Second) == nil {
		waited += time.Second
		n := r.Data.Aside.Conflicts()
		due := n != seen && waited >= took || waited >= max(shareInterval, 10*took)
		if n == 0 || !due || !r.Core.Ready() || r.OfflineStatus().Active || conflict.SharedNever.On() {
			continue
		}
		began := time.Now()
		if _, err := r.shareConflicts(ctx, client); err != nil && ctx.Err() == nil {
			r.throttle.Do("conflicts", func() { r.Log.Warn().Err(err).Msg("some conflicts are only on this peer's disk; retrying") })
		}
		seen, took, waited = n, time.Since(began), 0
	}
}

// shareConflicts stores the server's conflicts in the ring, and drops those that were discarded there. It returns the
// number of blocks and pages that belong to no value here.
func (r *Replica) shareConflicts(ctx context.Context, client func() (*rpc.Client, error)) (strays int, err error) {
	if err := r.sharing.Acquire(ctx, 1); err != nil {
		return 0, err
	}
	defer r.sharing.Release(1)
	c, err := client()
	if err != nil {
		return 0, err
	}
	defer c.Close()
	var unstored atomic.Pointer[error] // A value that cannot be stored must not hold up the others.
	strays, err = r.Data.Aside.VisitConflicts(func(values []node.Record, drop []bool) error {
		tasks, ctx := errgroup.WithContext(ctx)
		tasks.SetLimit(sharedAtOnce)
		for i := range values {
			tasks.Go(func() error {
				kept := conflict.Of(&values[i], r.Local.Identity.Process)
				stored, discarded, err := kept.State(ctx, c)
				if drop[i] = discarded && !conflict.DiscardUnnoticed.On(); drop[i] {
					return kept.Discard(ctx, c) // The client may have failed before it had deleted the value.
				}
				if err != nil || stored || kept.Expired() {
					return err
				}
				if err := (keptValue{c, r, &values[i]}).store(ctx, kept); err != nil {
					unstored.Store(new(fmt.Errorf("the value of %.64q: %w", kept.Key, err)))
				}
				return nil
			})
		}
		return tasks.Wait()
	})
	if failed := unstored.Load(); err == nil && failed != nil {
		err = *failed
	}
	return strays, err
}

// keptValue is a ring in which a key has the value that the server has set aside.
type keptValue struct {
	*rpc.Client
	replica *Replica
	record  *node.Record
}

// store copies the value to the real ring.
func (k keptValue) store(ctx context.Context, kept *conflict.Conflict) error {
	whole, err := chunk.Whole(ctx, k, kept.Key, resultOf(k.record))
	if err != nil {
		return err
	}
	value, size, err := conflict.Read(ctx, k, kept.Key, whole)
	if err != nil {
		return err
	}
	defer value.Close()
	kept.Bytes = size
	return kept.Store(ctx, k.Client, value)
}

// Do serves the gets that assemble the value. The server has set aside only those blocks that the ring has deleted.
func (k keptValue) Do(ctx context.Context, op node.Op) (node.Result, error) {
	kind := keyspace.KindOf(op.Key)
	if kind == keyspace.User {
		return resultOf(k.record), nil
	}
	part, err := k.replica.Data.Aside.Get(k.replica.Core.Placement().Of(op.Key), op.Key)
	if err == nil && !part.Exists() && kind == keyspace.Block {
		op.Level = node.LevelQuorum // A download would wait a minute for a replica that is away.
		return k.Client.Do(ctx, op)
	}
	return resultOf(&part), err
}

func resultOf(r *node.Record) node.Result {
	return node.Result{Found: r.Exists(), Value: r.Value, Version: r.Version, Manifest: r.Manifest, Form: r.Form}
}

// CheckConflictsShared refuses a leave, unless the ring has every conflict of this server.
func (r *Replica) CheckConflictsShared(ctx context.Context, client func() (*rpc.Client, error)) error {
	const refusal = `this server has conflicts, and cannot confirm that the ring has them too (%v); ` +
		`try again later, or run "chord export --set-aside" and "chord recover --discard-set-aside" first`
	if r.keeper.Status().Conflicts == 0 || conflict.LeaveUnchecked.On() {
		return nil
	}
	strays, err := r.shareConflicts(ctx, client)
	if torn := r.keeper.Status().Conflicts - r.Data.Aside.Conflicts(); err == nil && torn+int64(strays) > 0 {
		err = fmt.Errorf("%d records are only parts of values", torn+int64(strays))
	}
	if err != nil {
		return errlike.New(node.ErrConsistency, refusal, err)
	}
	return nil
}

// Discarder returns the Keeper for operators, whose Discard also deletes this server's conflicts from the ring.
func (r *Replica) Discarder(client func() (*rpc.Client, error)) setaside.Keeper {
	return discarder{r.keeper, r, client}
}

type discarder struct {
	setaside.Keeper
	replica *Replica
	client  func() (*rpc.Client, error)
}

// Discard works without a quorum too. What it then leaves in the ring stays listed, and can be discarded there.
func (d discarder) Discard() (int64, error) {
	r := d.replica
	var shared []*conflict.Conflict
	_, _ = r.Data.Aside.VisitConflicts(func(values []node.Record, _ []bool) error { // A corrupt store can be discarded too.
		for i := range values {
			shared = append(shared, conflict.Of(&values[i], r.Local.Identity.Process))
		}
		return nil
	})
	n, err := d.Keeper.Discard()
	if err == nil && len(shared) > 0 && !conflict.DiscardLocal.On() {
		if err := d.withdraw(shared); err != nil {
			r.Log.Warn().Err(err).Msg(`the ring still has conflicts that this peer has discarded; "chord conflicts" lists them`)
		}
	}
	return n, err
}

func (d discarder) withdraw(shared []*conflict.Conflict) error {
	// A round that is under way may still store these conflicts. Acquire fails only if its context ends.
	if !conflict.DiscardDuringCopy.On() {
		_ = d.replica.sharing.Acquire(context.Background(), 1)
		defer d.replica.sharing.Release(1)
	}
	c, err := d.client()
	if err != nil {
		return err
	}
	defer c.Close()
	tasks, ctx := errgroup.WithContext(context.Background())
	tasks.SetLimit(sharedAtOnce)
	for _, kept := range shared {
		tasks.Go(func() error { return kept.Discard(ctx, c) })
	}
	return tasks.Wait()
}
