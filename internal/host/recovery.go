package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/host/returning"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// recovery does the work of "chord recover".
type recovery struct {
	core        *node.Process
	records     node.Store
	replica     *returning.Replica
	localClient *localClient
	fallbacks   *fallbacks
	sizes       collection.Sizes
	life        context.Context // ends when the server begins to stop
	log         zerolog.Logger

	recoveries atomic.Int32 // running calls of recoverKeys that cover all damaged key ranges
}

// replicated reports whether the ring places copies of this server's keys on other servers. It does not consult the
// stored replica sets, because a corrupt table can hide those.
// It also reports true while an operator gives up the damaged key ranges.
func (v *recovery) replicated() bool {
	return v.recoveries.Load() > 0 || slices.ContainsFunc(v.core.Status().Nodes, func(n node.NodeStatus) bool { return len(n.Group) > 1 })
}

// recoverKeys implements AdminService.Recover. It forces unavailable keys back into service, and then verifies the
// large collections among them. A corrupt one is rolled back to a snapshot in which it is intact, if there is such a
// snapshot.
func (v *recovery) recoverKeys(ctx context.Context, within ring.Arc) (_ *chordv1.RecoverResponse, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(v.life, cancel)() // the server cannot stop while its snapshots are in use
	if core := v.core.Internal(contract.InModule{}); len(core.Stranded()) > 0 {
		if err := core.Resume(ctx); err != nil {
			return nil, err
		}
		if len(unavailableRanges(v.core.Status())) == 0 { // the server is a quorum by itself
			return new(chordv1.RecoverResponse), nil
		}
	}
	response := new(chordv1.RecoverResponse)
	v.fallbacks.with(func(snapshots []*store.Snapshot) {
		emptiedBefore, olderBefore := v.replica.Shares()
		v.replica.TakeSalvaged()
		if lost := v.records.Lost(); len(lost) > 0 && len(arcset.Without(lost, within)) == 0 {
			v.recoveries.Add(1)
			defer v.recoveries.Add(-1)
		}
		if err = v.core.Recover(ctx, within); errors.Is(err, node.ErrInvalid) {
			return
		}
		emptied, older := v.replica.Shares()
		response.EmptyShare, response.OlderShare = emptied-emptiedBefore, older-olderBefore
		response.SalvagedShare = v.replica.TakeSalvaged()
		// Some key ranges may have been recovered in spite of an error.
		if failed := v.mendCollections(ctx, within, snapshots, response); failed != nil && err == nil {
			err = fmt.Errorf(`the keys are available again, but some large Redis collections could not be checked for corruption (run "chord doctor --collections" to check them): %w`, failed)
		}
	})
	return response, err
}

// unavailableRanges returns the server's key ranges that have no quorum.
func unavailableRanges(s node.Status) (arcs []ring.Arc) {
	for _, n := range s.Nodes {
		for _, c := range n.Closed {
			arcs = append(arcs, c.Arc)
		}
	}
	return arcs
}

// mendCollections verifies the large collections that this server owns in arc, and adds the corrupt ones to response.
func (v *recovery) mendCollections(ctx context.Context, arc ring.Arc, snapshots []*store.Snapshot, response *chordv1.RecoverResponse) error {
	c, err := v.localClient.client()
	if err != nil {
		return err
	}
	defer c.Close()
	live := func(ops []node.Op) []node.Answer { return rpc.DoAll(ctx, c.Do, ops) }
	return v.eachHead(ctx, arc, func(key []byte) error {
		_, err := v.core.Serve(ctx, node.Op{Kind: node.OpGet, Key: key, Bare: true})
		if errors.Is(err, node.ErrNotOwner) || errors.As(err, new(*node.ClosedError)) {
			return nil // the key belongs to another server, or is still unavailable
		}
		head, err := c.Do(ctx, node.Op{Kind: node.OpGet, Key: key})
		if err == nil {
			err = collection.Verify(live, key, head)
		}
		if !errors.Is(err, node.ErrCorrupt) {
			return err
		}
		for _, snapshot := range snapshots {
			if err = collection.RollBack(live, readFrom(snapshot, v.core.Placement()), key, head, v.sizes); err == nil {
				v.log.Warn().Bytes("key", key).Msg("restored a corrupt Redis collection from a snapshot taken before this server missed some writes; later changes to the collection are lost")
				response.RolledBack = append(response.RolledBack, key)
				return nil
			}
		}
		v.log.Error().Bytes("key", key).Err(err).Msg("a recovered collection is corrupt; delete it or import it again")
		response.Corrupt = append(response.Corrupt, key)
		return nil
	})
}

// eachHead calls fn with the key of each large collection that the local store has in arc.
func (v *recovery) eachHead(ctx context.Context, arc ring.Arc, fn func(key []byte) error) error {
	// A collection may exist only in a journal, which a read of its hash tag completes. The read fails if the tag belongs
	// to another server or is still unavailable, and its collections then cannot be verified here anyway.
	err := v.eachEntry(ctx, arc, func(e node.Entry) error {
		if node.IsJournal(e.Key) && !e.Tombstone {
			_, _ = v.core.Serve(ctx, node.Op{Kind: node.OpGet, Key: keyspace.TagOfJournal(e.Key), Bare: true, Peek: true})
		}
		return nil
	})
	if err != nil {
		return err
	}
	return v.eachEntry(ctx, arc, func(e node.Entry) error {
		r, _, err := v.records.GetAt(e.Place, e.Key)
		if _, head := r.Pages(); err != nil || !head {
			return err
		}
		return fn(e.Key)
	})
}

// eachEntry calls fn for each record that the local store has in arc.
func (v *recovery) eachEntry(ctx context.Context, arc ring.Arc, fn func(node.Entry) error) error {
	const page = 1024
	for from := (node.Cursor{}); ctx.Err() == nil; {
		entries, err := v.records.List(arc, from, page)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := fn(e); err != nil {
				return err
			}
			from = node.Cursor{Place: e.Place, Key: e.Key}
		}
		if len(entries) < page {
			return nil
		}
	}
	return ctx.Err()
}

// readFrom serves gets from a snapshot.
func readFrom(snapshot *store.Snapshot, placement ring.Placement) collection.Ring {
	return func(ops []node.Op) []node.Answer {
		answers := make([]node.Answer, len(ops))
		for i, op := range ops {
			r, _, err := snapshot.GetAt(placement.Of(op.Key), op.Key)
			answers[i] = node.Answer{Index: i, Err: err, Result: node.Result{Found: r.Exists(), Value: r.Value, Version: r.Version, Form: r.Form}}
		}
		return answers
	}
}
