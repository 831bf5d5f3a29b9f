package setaside

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// pass is one attempt to replay all pending records.
type pass struct {
	*Replayer
	Report
	ctx  context.Context
	upTo uint32                 // the last copy that was complete when the pass began
	held map[collection.ID]bool // the collections whose heads stay pending, and so need their pages

	displaced map[string]forced.Inspected // by key; see fetchDisplaced

	finish  func(done ...entry) error // receives the entries that need no further attempt
	offline *Offline                  // nil unless the entries are offline writes
	stopped error                     // the result of run
}

// run replays the keys, and then drops the pages that no pending head needs. It returns only errors that have ended
// the pass early.
func (p *pass) run() error {
	pending := &p.archive.pending
	maps.DeleteFunc(p.built, func(_ node.Version, b built) bool { return p.server.Runtime.Now().After(b.until) })
	maps.DeleteFunc(p.overwritten, func(_ string, at time.Time) bool { return p.server.Runtime.Now().Sub(at) > overwrittenFor })
	err := pending.scan(ring.FullArc(), func(entries []entry) error {
		return cmp.Or(p.replayBatch(slices.DeleteFunc(entries, p.tooNew)), p.ctx.Err())
	})
	if err != nil {
		return err
	}
	err = pending.scan(ring.FullArc(), func(entries []entry) error {
		return pending.drop(slices.DeleteFunc(entries, func(e entry) bool {
			id, isPage := collection.OfPage(e.Key)
			return !isPage || p.held[id] || p.tooNew(e)
		})...)
	})
	if err != nil {
		return err
	}
	_ = p.dropOverwrittenBlocks() // A failure only leaves conflicts, and must not hold up the replay.
	_, err = pending.removeIf(func(records int64) bool { return records == 0 })
	return err
}

// tooNew reports whether the pass may see only a part of an entry's copy.
func (p *pass) tooNew(e entry) bool { return e.copy-p.upTo-1 < p.begun.Load()-p.upTo }

// postpone leaves an entry for the next pass.
func (p *pass) postpone(e *entry, err error) {
	if id, ok := collection.OfValue(e.Value); ok && paged(&e.Record) {
		p.held[id] = true
	}
	if err != errTorn {
		p.Waiting, p.Err = p.Waiting+1, cmp.Or(p.Err, err)
	}
}

// conflicts reports whether a record must be kept although another one outranks it. It must, unless the winner's History
// shows that it was overwritten.
func (p *pass) conflicts(loser, winner *node.Record) bool {
	kind := keyspace.KindOf(loser.Key)
	isData := kind != keyspace.Upload && kind != keyspace.Setting && kind != keyspace.Conflict
	overwritten := forced.Succeeds(winner, loser.Version) || forced.AuthorContinued(winner, loser.Version)
	if paged(loser) { // The winner's author may have had the head without all of its pages.
		overwritten = forced.SameWrite(winner.Version, loser.Version)
	}
	return isData && loser.Exists() && !p.server.Ring.Expired(loser) && !overwritten
}

// wasInherited reports whether the ring has had an entry's value. A block does not count, because a conflict in another
// key range may need it.
func (p *pass) wasInherited(e *entry) bool {
	copies := p.inherited.Load()
	return p.offline == nil && copies != nil && slices.Contains(*copies, e.copy) && keyspace.KindOf(e.Key) == keyspace.User
}

// decisions is what a batch of entries has come to. The fields are carried out in their order.
type decisions struct {
	losers  []entry // to store as conflicts
	offers  []forced.Offer
	offered []entry  // the entry of each offer
	garbage [][]byte // for each offer, the manifest whose blocks it frees, or nil
	done    []entry  // to drop

	displacedBytes int // of the ring's values among the losers
}

// replayBatch first asks only for versions, because several replicas usually return with the same records.
func (p *pass) replayBatch(entries []entry) error {
	var d decisions
	var asked []entry
	var keys [][]byte
	p.displaced = nil
	for _, e := range entries {
		switch {
		case p.scattered(&e.Record):
			d.losers, d.done = append(d.losers, entry{Record: e.Record}), append(d.done, e)
		case keyspace.KindOf(e.Key) != keyspace.Page:
			asked, keys = append(asked, e), append(keys, e.Key)
		}
	}
	if len(d.losers) > 0 { // The ring may lack these collections, so the loss must stay reported.
		p.server.Discarding()
	}
	currents := p.inspect(keys, true)
	for i, current := range currents {
		err := current.Err
		if _, fetched := p.displaced[string(keys[i])]; !fetched && p.displacesSmall(&asked[i], &current) {
			p.fetchDisplaced(asked[i:], currents[i:])
		}
		if err == nil && p.offline != nil {
			err = p.offline.confirm(&asked[i].Record)
		}
		if err == nil {
			err = p.decide(&d, asked[i], &current.Record)
		}
		if err != nil {
			p.postpone(&asked[i], err)
		}
		if d.displacedBytes >= batch.Bytes {
			if err := p.carryOut(&d); err != nil {
				return err
			}
			d = decisions{}
		}
	}
	return p.carryOut(&d)
}

// The size of a ring's value is unknown until it has been fetched. A pass therefore fetches few at once, and only for keys
// whose own values are small.
const (
	displacedAtOnce = 16
	smallValueBytes = 16 << 10
)

// displacesSmall reports whether an entry with a small value turns the ring's record into a conflict.
func (p *pass) displacesSmall(e *entry, current *forced.Inspected) bool {
	small := len(e.Value) <= smallValueBytes && !paged(&e.Record) && keyspace.KindOf(e.Key) == keyspace.User
	return small && current.Err == nil && e.Version.Newer(current.Version) && p.conflicts(&current.Record, &e.Record)
}

// fetchDisplaced fetches the values that the next entries displace, so that a conflict does not cost a round trip.
func (p *pass) fetchDisplaced(entries []entry, currents []forced.Inspected) {
	var keys [][]byte
	for i := 0; i < len(entries) && len(keys) < displacedAtOnce; i++ {
		if p.displacesSmall(&entries[i], &currents[i]) {
			keys = append(keys, entries[i].Key)
		}
	}
	p.displaced = make(map[string]forced.Inspected)
	for i, whole := range p.inspect(keys, false) {
		p.displaced[string(keys[i])] = whole
	}
}

// decide compares an entry with the ring's record, which lacks its value.
func (p *pass) decide(d *decisions, e entry, current *node.Record) (err error) {
	expired := p.server.Ring.Expired(&e.Record)
	if expired { // The write still replaces older values (mutant expiredSkipped).
		e.Tombstone, e.Value = true, nil
	}
	switch {
	case expired && expiredSkipped.on():
	case keyspace.KindOf(e.Key) == keyspace.Access && !revocationsReplaced.on():
		err = p.mergeAccess(&e)
	case keyspace.KindOf(e.Key) == keyspace.Upload && !(e.Exists() && current.Exists()) && !p.continuesUpload(&e, current):
		err = p.restoreUpload(&e)
	case paged(&e.Record):
		err = p.replayCollection(&e)
	case forced.SameWrite(e.Version, current.Version):
		err = p.supplyBlocks(&e.Record)
	case e.Version.Newer(current.Version) && p.neverCommitted(&e):
		return p.offline.writes.drop(e)
	case e.Version.Newer(current.Version):
		if err := p.supplyBlocks(&e.Record); err != nil {
			return err
		}
		return p.offer(d, e, current)
	case p.offline != nil && p.offline.leavesToSource(&e.Record, current):
	case p.conflicts(&e.Record, current) && !p.wasInherited(&e) && !losersDropped.on():
		if p.offline != nil {
			err = p.offline.keepBlocks(&e.Record)
		}
		d.losers = append(d.losers, entry{Record: e.Record})
	case e.Manifest && e.Exists() && p.offline == nil:
		err = p.noteLostManifest(&e, current)
	}
	if err == nil {
		d.done = append(d.done, e)
	}
	return err
}

// neverCommitted reports whether an entry that is newer than the ring's record is the copy of a failed write; see exchange.go.
func (p *pass) neverCommitted(e *entry) bool {
	return p.offline != nil && e.Request == borrowed && (!p.offline.Copy.Forced(e.Place) || borrowedUnreplayed.on()) && !borrowedReplayed.on()
}

// continuesUpload reports whether an upload record must keep its version, because its upload may still be running.
func (p *pass) continuesUpload(e *entry, current *node.Record) bool {
	return p.offline != nil && e.Exists() && e.Version.Newer(current.Version)
}

// offer decides that an entry replaces the ring's record. That record may be a write that the entry's author never saw,
// so it is kept first (mutant displacedDropped). If it is a collection, the owner's sweep frees its pages.
func (p *pass) offer(d *decisions, e entry, current *node.Record) error {
	var garbage []byte
	displaces := p.conflicts(current, &e.Record) && !displacedDropped.on()
	if displaces || current.Manifest {
		whole, fetched := p.displaced[string(e.Key)]
		if !fetched {
			whole = p.inspect([][]byte{e.Key}, false)[0]
		}
		switch {
		case whole.Err != nil:
			return whole.Err
		case whole.Version != current.Version:
			return errChanged
		case !displaces:
			garbage = whole.Value
		case paged(&whole.Record):
			if err := p.keepDisplaced(&whole.Record); err != nil {
				return err
			}
		default:
			d.losers = append(d.losers, entry{Record: whole.Record})
			d.displacedBytes += whole.Size()
		}
	}
	record := e.Record
	if isBorrowed(&record) {
		record.Request = node.RequestID{}
	}
	if versionsRenewed.on() {
		record.Version.Time = max(record.Version.Time, uint64(p.server.Runtime.Now().UnixMilli())<<16)
	}
	d.offers, d.offered = append(d.offers, forced.Offer{Record: record, Replaces: current.Version}), append(d.offered, e)
	d.garbage = append(d.garbage, garbage)
	return nil
}

var errChanged = fmt.Errorf("%w: a key has changed during the replay", node.ErrCondition)

func (p *pass) carryOut(d *decisions) error {
	if err := p.archive.conflicts.put(d.losers...); err != nil {
		return err
	}
	p.Conflicts += len(d.losers)
	for i, err := range p.replay(d.offers...) {
		if err != nil && !droppedUnconfirmed.on() {
			p.postpone(&d.offered[i], err)
			continue
		}
		p.Restored++
		switch {
		case d.garbage[i] == nil || bytes.Equal(d.garbage[i], d.offered[i].Value):
		case p.offline != nil:
			p.offline.Overwritten(d.offered[i].Key, d.garbage[i])
		default:
			p.noteOverwritten(d.offered[i].Key, d.garbage[i])
		}
		d.done = append(d.done, d.offered[i])
	}
	return p.finish(d.done...)
}

// mergeAccess adds the entry's revocations to those of the ring.
func (p *pass) mergeAccess(e *entry) error {
	current := p.inspect([][]byte{e.Key}, false)[0]
	if current.Err != nil || !e.Exists() {
		return current.Err
	}
	put := node.Op{Kind: node.OpPut, Key: e.Key, Value: p.server.MergeAccess(current.Value, e.Value), If: node.IfAbsent}
	if bytes.Equal(put.Value, current.Value) {
		return nil
	}
	if current.Exists() {
		put.If, put.Version = node.IfVersion, current.Version
	}
	return p.do([]node.Op{put})[0].Err
}

// restoreUpload keeps the upload record of a key if either side has one. The chunked values of both sides share it, and
// without it, the blocks of the remaining one would count as orphaned.
func (p *pass) restoreUpload(e *entry) error {
	if !e.Exists() {
		return nil
	}
	return p.do([]node.Op{{Kind: node.OpPut, Key: e.Key, Value: e.Value, If: node.IfAbsent}})[0].Err
}

func (p *pass) inspect(keys [][]byte, bare bool) []forced.Inspected {
	ctx, cancel := p.server.Runtime.WithTimeout(p.ctx, stepTimeout)
	defer cancel()
	return p.server.Ring.Inspect(ctx, keys, bare)
}

func (p *pass) replay(offers ...forced.Offer) []error {
	ctx, cancel := p.server.Runtime.WithTimeout(p.ctx, stepTimeout)
	defer cancel()
	return p.server.Ring.Replay(ctx, offers)
}

// do is the collection.Ring of the ring.
func (p *pass) do(ops []node.Op) []node.Answer {
	ctx, cancel := p.server.Runtime.WithTimeout(p.ctx, stepTimeout)
	defer cancel()
	return p.server.Ring.DoBatch(ctx, ops)
}
