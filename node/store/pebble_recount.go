package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file maintains the hash tree of a running Pebble store. To recount a leaf means to read its records and correct
// its sums. The store recounts a leaf in order to split it, and after it has found corruption in the leaf.

// maintainTree runs in the background. On request, it recounts leaves, salvages corrupt blocks and writes checkpoints.
func (p *Pebble) maintainTree(ctx context.Context) {
	suspects := p.suspects.added // nil during the delay after a salvage
	var delay <-chan time.Time
	for ctx.Err() == nil {
		var err error
		select {
		case <-ctx.Done():
		case next := <-p.tree.toRecount:
			p.tree.answered(next)
			err = p.splitCrowded(ctx, next.prefix)
			if len(p.tree.toRecount) == 0 {
				err = errors.Join(err, p.splitOverflowed(ctx))
			}
		case <-suspects:
			suspects, delay = nil, time.After(p.salvageSuspects(ctx))
		case <-delay:
			suspects = p.suspects.added
		case <-p.tree.due:
			journalLength := p.tree.number.Load() - p.tree.saved.Load()
			if !p.space.full.Load() && journalLength >= p.tree.journalLimit() {
				err = p.checkpoint()
			}
		}
		if err != nil && ctx.Err() == nil {
			p.opts.Log.Error().Err(err).Msg("hash tree maintenance failed")
		}
	}
}

// splitOverflowed splits all crowded leaves if a request for a recount was dropped. Only a write repeats such a
// request, and the leaf may never be written again.
func (p *Pebble) splitOverflowed(ctx context.Context) (err error) {
	dropped := p.tree.overflowed.Swap(false)
	if !dropped {
		return nil
	}
	for _, prefix := range p.tree.root.crowdedLeaves(site{}, nil) {
		err = errors.Join(err, p.splitCrowded(ctx, prefix))
	}
	return err
}

// splitCrowded recounts the leaf that contains prefix, if that leaf is crowded (has too many records) or contains
// corrupt data. It splits a crowded leaf, and repeats this for the new leaves until none is crowded.
func (p *Pebble) splitCrowded(ctx context.Context, prefix uint64) error {
	// Bound: a leaf is split no deeper than maxDepth.
	for open := []uint64{prefix}; len(open) > 0 && ctx.Err() == nil; {
		prefix, open = open[len(open)-1], open[:len(open)-1]
		leaf, at := p.tree.root.leaf(site{}, prefix)
		if !leaf.crowded(at) && !p.tree.isUnsure(at) {
			continue
		}
		if _, err := p.recount(prefix); err != nil {
			return err
		}
		if kids := leaf.kids.Load(); kids != nil {
			for i := range kids {
				if kid := at.kid(i); kids[i].crowded(kid) {
					open = append(open, kid.prefix)
				}
			}
		}
	}
	return nil
}

// recounted is the result of recounting a leaf.
type recounted struct {
	span    span
	sum     kv.Summary
	corrupt int   // number of unreadable records and blocks
	off     delta // the correction that was applied to the tree
}

// recount reads the records of the leaf that contains prefix, corrects the leaf's sums, and splits the leaf if it is
// crowded. The sums need a correction when a record has become corrupt.
//
// Writes continue during the read. recount pauses commits only twice. During the first pause, it opens an iterator,
// which sees a snapshot, and starts to collect the deltas of later commits. During the second pause, it adds those
// deltas to the sums of the snapshot, and compares the result with the tree.
func (p *Pebble) recount(prefix uint64) (recounted, error) {
	t := &p.tree
	t.recounts.Lock()
	defer t.recounts.Unlock()
	t.pause()
	leaf, at := t.root.leaf(site{}, prefix)
	found := recounted{span: at.span()}
	lower, upper := diskBounds(place{id: found.span.first}, found.span.last)
	it, err := p.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err == nil {
		t.watch = &watch{at: at}
	}
	t.resume()
	if err != nil {
		return found, err
	}
	var kids [16]kv.Summary
	var unsound []damage
	err = p.walk(it, lower, found.span.last, func(id ring.ID, key []byte, h head) bool {
		sum := &kids[at.digit(prefixOf(id))]
		sum.Count++
		sum.Hash += EntryHash(key, h.version)
		return true
	}, func(d damage) {
		unsound = append(unsound, d)
		p.recordDamage(d)
	})
	err = errors.Join(err, closeWalked(it))

	t.pause()
	defer t.resume()
	written := t.watch.deltas
	t.watch = nil
	if err != nil {
		return found, err
	}
	for _, d := range written {
		sum := &kids[at.digit(d.prefix)]
		sum.Count += uint64(d.count)
		sum.Hash += d.hash
	}
	for _, kid := range kids {
		found.sum.Count += kid.Count
		found.sum.Hash += kid.Hash
	}
	found.corrupt = len(unsound)
	t.setUnsure(at, unsound)
	if len(unsound) > 0 && len(written) > 0 {
		// A concurrent write may have taken the version of a corrupt record from the cache, and so subtracted a record that
		// the walk did not count. The leaf therefore needs another recount. Later writes request one themselves, because
		// the leaf is now listed in treeState.unsure.
		t.ask(due{prefix, at})
	}
	found.off = delta{prefix, int64(found.sum.Count) - leaf.count.Load(), found.sum.Hash - leaf.hash.Load()}
	if found.off.count != 0 || found.off.hash != 0 {
		if err := p.correct(found.off); err != nil {
			return found, err
		}
	}
	if leaf.crowded(at) && len(unsound) == 0 {
		leaf.split(&kids)
	}
	return found, nil
}

// recountSpan recounts the leaves that overlap a span, and reports whether any of them needed a correction.
func (p *Pebble) recountSpan(s span) (corrected bool, err error) {
	// Bound: each iteration advances to the next leaf.
	for prefix, last := prefixOf(s.first), prefixOf(s.last); ; {
		r, err := p.recount(prefix)
		if err != nil {
			return corrected, err
		}
		corrected = corrected || r.off.count != 0 || r.off.hash != 0
		prefix = prefixOf(r.span.last) + 1
		if prefix == 0 || prefix > last {
			return corrected, nil
		}
	}
}

// correct applies a correction to the tree and to its journal. The caller holds all lanes.
func (p *Pebble) correct(off delta) error {
	p.tree.root.add(site{}, off)
	if p.space.full.Load() {
		return nil // no space for the journal; after a restart, the correction may have to be made again
	}
	b := p.db.NewBatch()
	err := p.tree.journal(b, []delta{off})
	if err == nil {
		err = b.Commit(pebble.NoSync)
	}
	return errors.Join(err, b.Close())
}

// ask queues a leaf for a recount, unless the leaf is already queued.
func (t *treeState) ask(leaf due) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.asked[leaf.at] {
		return
	}
	select {
	case t.toRecount <- leaf:
		t.asked[leaf.at] = true
	default:
		t.overflowed.Store(true)
	}
}

// answered records that a leaf has left the queue, so that later writes can queue it again.
func (t *treeState) answered(leaf due) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.asked, leaf.at)
}

// setUnsure replaces the list of corrupt data in a leaf. If the list is empty, it removes the leaf from
// treeState.unsure.
func (t *treeState) setUnsure(at site, where []damage) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(where) == 0 {
		delete(t.unsure, at)
	} else {
		t.unsure[at] = where
	}
	t.unsures.Store(int32(len(t.unsure)))
}

func (t *treeState) isUnsure(at site) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, ok := t.unsure[at]
	return ok
}

// markCorrupt adds d to the corrupt data of a leaf, unless the start of d is already known to be corrupt. It reports
// whether the start was already known.
func (t *treeState) markCorrupt(at site, d damage) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.ContainsFunc(t.unsure[at], func(k damage) bool { return k.from <= d.from && d.from < k.after }) {
		return true
	}
	t.unsure[at] = append(t.unsure[at], d)
	t.unsures.Store(int32(len(t.unsure)))
	return false
}

// exclude handles corrupt data that a read has found. It adds the data to the list of lost spans. It also recounts the
// leaf in which the data starts, so that the leaf's sums no longer include the unreadable records. Repair then sees
// that the replicas differ.
func (p *Pebble) exclude(d damage) {
	p.recordDamage(d)
	prefix := prefixOf(ring.ID([]byte(d.from[1:keyOverhead])))
	_, at := p.tree.root.leaf(site{}, prefix)
	known := p.tree.markCorrupt(at, d)
	if known {
		return
	}
	if _, err := p.recount(prefix); err != nil {
		p.corruptLog.Error().Err(err).Msg("cannot update the hash tree after finding a corrupt record")
		return
	}
}
