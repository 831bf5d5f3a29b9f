package setaside

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Offline writes reach the ring like the records of a returning peer (pass.go): the newer version wins, and the loser is
// kept unless it is known to be overwritten. No election is involved, so the ring never goes back to an older version.

// samples are keys at scattered positions, which show whether a part of the ring has a quorum.
var samples = bytes.Split([]byte("0123456789abcdef"), nil)

// Run does the background work until ctx ends. A replay can wait minutes for an owner, so each job has a task of its own.
func (o *Offline) Run(ctx context.Context) {
	jobs := []func(context.Context){o.redateInTime, o.exchangeInTime, o.replayInTime}
	o.replayer.server.Runtime.Gather(len(jobs), func(i int) error {
		jobs[i](ctx)
		return nil
	}, nil, func(int, error) (enough bool) { return false })
}

// replayInTime replays the offline writes whenever their keys have a quorum.
func (o *Offline) replayInTime(ctx context.Context) {
	r := o.replayer
	var pause, waited, withQuorum time.Duration
	wasOffline := false
	for {
		if err := r.server.Runtime.Sleep(ctx, poll); err != nil {
			return
		}
		waited += poll
		offline := !r.server.Ready() || o.Copy.Offline()
		if o.writes.size() == 0 || wasOffline && !offline {
			pause = 0
			o.last.Store(nil)
		}
		wasOffline = offline
		withQuorum += poll
		if offline || o.Copy.AtRisk() {
			withQuorum = 0
		} else if withQuorum >= answersStay {
			o.answers.clear()
		}
		if o.writes.size() == 0 || waited < pause {
			continue
		}
		// A peer may be offline for weeks, and must not read all its writes in vain all that time.
		if offline && !o.writes.broken.Load() && !o.available(ctx, samples...) {
			pause, waited = maxPause, 0
			continue
		}
		acquired := r.busy.CompareAndSwap(false, true) // A discard must not delete conflicts that nobody has seen.
		if !acquired {
			continue
		}
		p := o.newPass(ctx)
		stopped := o.replayAll(p)
		p.Err = cmp.Or(stopped, p.Err)
		r.busy.Store(false)
		o.last.Store(&p.Report)
		o.Report(p.Report)
		pause, waited = min(max(2*pause, poll), maxPause), 0
	}
}

func (o *Offline) newPass(ctx context.Context) *pass {
	return &pass{Replayer: o.replayer, ctx: ctx, held: make(map[collection.ID]bool), finish: o.finish, offline: o}
}

// visit passes the offline writes in a key range that match to replay.
func (o *Offline) visit(p *pass, arc ring.Arc, matches func(*entry) bool, replay func([]entry) error) error {
	return o.writes.scan(arc, func(entries []entry) error {
		entries = slices.DeleteFunc(entries, func(e entry) bool { return !matches(&e) })
		if len(entries) == 0 || offlineUnreplayed.on() {
			return nil
		}
		for i := range entries {
			o.correctExpiry(&entries[i].Record)
		}
		return cmp.Or(replay(entries), p.ctx.Err())
	})
}

// replayWithin replays the offline writes in a key range, except for chunked values.
func (o *Offline) replayWithin(ctx context.Context, arc ring.Arc) error {
	if o.writes.broken.Load() {
		return nil
	}
	p := o.newPass(ctx)
	err := o.visit(p, arc, func(e *entry) bool { return !isChunked(&e.Record) }, p.replayBatch)
	if errors.Is(err, node.ErrCorrupt) { // see waiting
		err = nil
	}
	return cmp.Or(err, p.Err)
}

// replayAll replays all offline writes. A manifest and its upload record follow all blocks of their key (mutant
// manifestFirst). Those blocks stay until then, because nothing protects them in the ring from "chord gc-chunks".
func (o *Offline) replayAll(p *pass) error {
	written, all := o.blocks.Load(), ring.FullArc()
	incomplete := make(map[ring.ID]bool) // by the hash of the user's key
	mayProceed := func(e *entry) bool { return o.blocks.Load() == written && !incomplete[ownerOf(e.Key)] }
	isBlock := func(e *entry) bool { return keyspace.KindOf(e.Key) == keyspace.Block }
	isOwnBlock := func(e *entry) bool { return isBlock(e) && !isBorrowed(&e.Record) }
	hasBlocks := false

	// Plain writes go first, so that they do not wait for a large upload. A corrupt block of the store ends no step.
	plain := o.visit(p, all, func(e *entry) bool {
		hasBlocks = hasBlocks || isChunked(&e.Record)
		return !isChunked(&e.Record)
	}, p.replayBatch)
	if plain != nil && (!errors.Is(plain, node.ErrCorrupt) || o.writes.broken.Load()) {
		return plain
	}
	if hasBlocks {
		err := o.visit(p, all, isOwnBlock, func(blocks []entry) error {
			for i, err := range p.storeBlocks(blocks) {
				if err != nil {
					p.postpone(&blocks[i], err)
					incomplete[ownerOf(blocks[i].Key)] = !manifestFirst.on()
				}
			}
			return nil
		})
		if err != nil { // After corruption, any value may lack a block.
			return err
		}
		served := make(map[ring.ID]bool) // like incomplete, for the manifests that finish has kept
		err = o.visit(p, all, func(e *entry) bool { return isChunked(&e.Record) && !isBlock(e) }, func(entries []entry) error {
			for i := range entries {
				waiting := p.Waiting
				if mayProceed(&entries[i]) {
					if err := p.replayBatch(entries[i : i+1]); err != nil {
						return err
					}
				}
				if p.Waiting > waiting {
					incomplete[ownerOf(entries[i].Key)] = true
				}
				if e := &entries[i]; e.Manifest && o.waiting(e.Place, e.Key).Manifest {
					served[ownerOf(e.Key)] = true
				}
			}
			return nil
		})
		if err == nil {
			unneeded := func(e *entry) bool { return isOwnBlock(e) && mayProceed(e) && !served[ownerOf(e.Key)] }
			err = o.visit(p, all, unneeded, func(blocks []entry) error { return o.finish(blocks...) })
		}
		if err == nil {
			err = o.dropBorrowedBlocks()
		}
		if err != nil {
			return err
		}
	}
	_, err := o.writes.removeIf(func(records int64) bool { return records == 0 })
	return cmp.Or(plain, err)
}

// ownerOf returns the hash of the user's key to which a part of a chunked value belongs.
func ownerOf(key []byte) ring.ID {
	if hash, ok := keyspace.ChunkedKeyHash(key); ok {
		return hash
	}
	return ring.Hash(key)
}

// storeBlocks puts the blocks that the ring lacks. They get new versions, because they never change, and because a
// garbage collection may have deleted them after an earlier attempt.
func (p *pass) storeBlocks(blocks []entry) []error {
	gets, errs := make([]node.Op, len(blocks)), make([]error, len(blocks))
	for i, b := range blocks {
		gets[i] = node.Op{Kind: node.OpGet, Key: b.Key, Bare: true}
	}
	var puts []node.Op
	var putOf []int
	for i, a := range p.do(gets) {
		if errs[i] = a.Err; a.Err == nil && !a.Result.Found {
			puts, putOf = append(puts, node.Op{Kind: node.OpPut, Key: blocks[i].Key, Value: blocks[i].Value}), append(putOf, i)
		}
	}
	for i, a := range p.do(puts) {
		errs[putOf[i]] = a.Err
	}
	return errs
}

// finish drops offline writes that the ring has dealt with. It keeps those that the peer's copy does not reflect yet,
// because the peer may go offline again at once, and its clients must still read their writes (mutant
// offlineDroppedEarly). The next replay finds them in the ring, and tries again.
func (o *Offline) finish(done ...entry) error {
	return o.writes.drop(slices.DeleteFunc(slices.Clone(done), func(e entry) bool {
		copied, err := o.copied(e.Place, e.Key)
		var behind bool
		switch visible := o.Copy.Visible(e.Record); {
		case errors.Is(err, forced.ErrNoCopy), keyspace.KindOf(e.Key) == keyspace.Upload:
		case copied.Version.IsZero(): // The ring may have purged a tombstone already.
			behind = visible.Exists()
		case keyspace.KindOf(e.Key) == keyspace.Block:
		case e.Version.Newer(copied.Version), copied.Version == e.Version && o.lacksBlocks(&e.Record):
			behind = true
		default:
			behind = o.saveReplayed(&e.Record, &copied) != nil
		}
		return behind && !offlineDroppedEarly.on()
	})...)
}
