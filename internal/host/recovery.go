package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/errlike"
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

// fallbacks keeps snapshots of the store from just before the server may have started to miss writes: when it starts,
// when it was paused, and when it loses contact with a peer. Such a server catches up in no particular order, so it may
// have the head of a collection without its pages. If the other replicas are lost at that point, the snapshots are the
// only intact copies.
type fallbacks struct {
	peerFailed atomic.Bool // since the last tick

	once sync.Once
	held chan struct{} // see lock
	kept []fallback    // oldest first
}

type fallback struct {
	*store.Snapshot
	since time.Time
}

const (
	fallbackTick = 500 * time.Millisecond
	fallbackHold = time.Minute      // how long a snapshot is kept once all of the server's keys have a quorum
	fallbackCalm = 10 * time.Second // peer failures that are closer together count as one
	maxFallbacks = 4
	// fallbackRoom is the free disk space that fallbackHold needs. A snapshot keeps compactions from discarding even the
	// deletions of later keys, so a busy store grows until the snapshot is released, and then needs room to compact.
	fallbackRoom = 256 << 20
	crampedHold  = 3 * time.Second // replaces fallbackHold below fallbackRoom; long enough to notice a lost quorum
)

// lock guards kept. It is not a mutex, because a recovery sleeps while it holds the lock, and waiting for a mutex would
// stop the virtual time of tests.
func (f *fallbacks) lock() (unlock func()) {
	f.once.Do(func() { f.held = make(chan struct{}, 1) })
	f.held <- struct{}{}
	return func() { <-f.held }
}

// watch subscribes to the failures of peers.
func (f *fallbacks) watch(events *node.Events) {
	failed := events.PeerFailed
	events.PeerFailed = func(peer ring.Ref, err error) {
		failed(peer, err)
		f.peerFailed.Store(true)
	}
}

// run takes and releases snapshots until ctx ends. A pause can only be noticed afterward, so the snapshot of the
// previous tick is always held.
func (f *fallbacks) run(ctx context.Context, records *store.Pebble, status func() node.Status) {
	defer f.release(func(fallback) bool { return true })
	ticks := time.NewTicker(fallbackTick)
	defer ticks.Stop()
	var failed time.Time
	for ctx.Err() == nil {
		snapshot, taken := records.Snapshot(), time.Now()
		select {
		case <-ticks.C:
		case <-ctx.Done():
		}
		now := time.Now()
		unavailable := sync.OnceValue(func() bool { return len(unavailableRanges(status())) > 0 })
		keep := now.Sub(taken) > 2*fallbackTick
		if f.peerFailed.Swap(false) {
			keep, failed = keep || now.Sub(failed) > fallbackCalm && !unavailable(), now
		}
		if keep {
			f.keep(snapshot)
		} else {
			_ = snapshot.Close() // it never fails
		}
		full := records.Writable() != nil // snapshots keep deletes from freeing space
		cramped := sync.OnceValue(func() bool {
			free := records.Stats().FreeBytes // 0 if it is unknown
			return free > 0 && free < fallbackRoom
		})
		f.release(func(k fallback) bool {
			age := now.Sub(k.since)
			expired := age > fallbackHold || age > crampedHold && cramped()
			return full || expired && !unavailable()
		})
	}
}

func (f *fallbacks) keep(snapshot *store.Snapshot) {
	defer f.lock()()
	if len(f.kept) == maxFallbacks {
		_ = f.kept[0].Close() // it never fails
		f.kept = f.kept[1:]
	}
	f.kept = append(f.kept, fallback{snapshot, time.Now()})
}

func (f *fallbacks) release(over func(fallback) bool) {
	defer f.lock()()
	f.kept = slices.DeleteFunc(f.kept, func(k fallback) bool {
		if !over(k) {
			return false
		}
		_ = k.Close() // it never fails
		return true
	})
}

// with calls use with the snapshots, newest first. They are not released until use returns.
func (f *fallbacks) with(use func([]*store.Snapshot)) {
	defer f.lock()()
	var snapshots []*store.Snapshot
	for _, k := range slices.Backward(f.kept) {
		snapshots = append(snapshots, k.Snapshot)
	}
	use(snapshots)
}

const (
	// backupPatience is how long a backup waits for the server to catch up.
	backupPatience = time.Minute
	// brokenPatience applies instead if the server is not in the ring or lacks a quorum, which may not change soon.
	brokenPatience = 10 * time.Second
)

// backup implements AdminService.Backup.
func (p *process) backup(ctx context.Context, to string) error {
	if err := p.fence.Err(); err != nil { // a ring that starts from the backup would serve the partial data
		return err
	}
	patience := backupPatience
	if !p.core.Ready() || len(unavailableRanges(p.core.Status())) > 0 {
		patience = brokenPatience
	}
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	discard := func() error { return os.RemoveAll(to) }
	waiting := p.replica.OfflineStatus().Waiting // before the copy, which a later replay would miss
	if err := p.core.Backup(ctx, patience, func() error { return p.data.Backup(to) }, discard); err != nil {
		if waiting > 0 && errors.Is(err, node.ErrNotCaughtUp) {
			err = fmt.Errorf("%w; "+lacksOfflineWrites, err, waiting)
		}
		return err
	}
	if err := store.ConfirmBackup(to); err != nil {
		return errors.Join(err, discard())
	}
	if waiting > 0 {
		return errlike.New(node.ErrNotCaughtUp, lacksOfflineWrites, waiting)
	}
	return nil
}

const lacksOfflineWrites = "the backup lacks the offline writes that wait for their replay (records: %d)"
