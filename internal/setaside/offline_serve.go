package setaside

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// errNeedsQuorum means that the peer cannot serve an operation by itself. No client sees it.
var errNeedsQuorum = errors.New("the operation needs a quorum")

// serve executes an operation on the peer's offline writes and its copy.
func (o *Offline) serve(ctx context.Context, at ring.ID, op *node.Op) (r node.Result, err error) {
	switch {
	case !o.accepts(op):
		return r, errNeedsQuorum
	case op.Kind == node.OpGet:
		r, err = o.get(at, op)
	case op.Kind == node.OpDelete && keyspace.KindOf(op.Key) == keyspace.Block:
		err = o.dropBlock(at, op.Key)
	default:
		r, err = o.write(ctx, at, op)
		if err == nil && !r.Found && deletesIfPresent(op) {
			err = op.CheckCondition(new(node.Record))
		}
	}
	if err != nil {
		return node.Result{}, err
	}
	r.Offline, r.Acks = true, 1
	return r, nil
}

// accepts reports whether an operation makes sense without a quorum. A condition that two peers can both meet is no
// condition (mutant offlineConditional). The exception is an upload, whose conditions only keep its own steps in order.
// It must have begun offline, because only then does its manifest wait for its blocks (mutant uploadDivided).
// A cache forgets its deletes early, so a replay would bring its keys back.
func (o *Offline) accepts(op *node.Op) bool {
	kind, putOrDelete := keyspace.KindOf(op.Key), op.Kind == node.OpPut || op.Kind == node.OpDelete
	switch {
	case op.Level == node.LevelAll:
		return false
	case op.Kind == node.OpGet:
		return true
	case kind == keyspace.Upload:
		return putOrDelete
	case kind != keyspace.User && kind != keyspace.Block, o.replayer.server.Ring.Cached(&node.Record{Key: op.Key, Value: op.Value}):
		return false
	case op.Kind == node.OpManifest, op.Kind == node.OpPut && kind == keyspace.Block:
		return o.uploading(op.Key) || uploadDivided.on()
	}
	return !op.Conditional() || deletesIfPresent(op) || putOrDelete && offlineConditional.on()
}

// deletesIfPresent reports whether an operation is a delete of Redis or memcached. Its condition only shapes the reply,
// because a peer stores a tombstone for a missing key too.
func deletesIfPresent(op *node.Op) bool { return op.Kind == node.OpDelete && op.If == node.IfPresent }

// stored returns the offline write of a key, or the zero Record.
func (o *Offline) stored(at ring.ID, key []byte) (record node.Record, err error) {
	err = o.writes.share(false, func(store node.Store) (err error) {
		record, _, err = store.GetAt(at, key)
		return err
	})
	o.correctExpiry(&record)
	return record, err
}

// copied returns the newest record that the peer has of a key, apart from its offline writes. That includes a record that
// it has set aside, which a refill may have removed from the replica.
//
// The copy's upload records are hidden. An upload that began with a quorum has blocks that only the ring has, and those
// may be collected before the peer returns. It must start again instead of being resumed.
func (o *Offline) copied(at ring.ID, key []byte) (node.Record, error) {
	if keyspace.KindOf(key) == keyspace.Upload {
		return node.Record{}, nil
	}
	aside, _ := o.replayer.archive.pending.newest(at, func(e *entry) bool { return bytes.Equal(e.Key, key) }) // the Replayer reports errors
	record, err := o.Copy.Read(at, key)
	if aside.Version.Newer(record.Version) {
		return aside.Record, nil
	}
	return record, err
}

// newest returns the newest record that the peer has of a key, and its offline write. A replay drops an offline write
// after the copy has got it, so the order of the reads misses none.
func (o *Offline) newest(at ring.ID, key []byte) (newest, own node.Record, err error) {
	if own, err = o.stored(at, key); err != nil {
		return newest, own, err
	}
	newest, err = o.copied(at, key)
	if shown := o.answers.get(key); err == nil && shown.Version.Newer(newest.Version) && shown.Version.Newer(own.Version) {
		return shown.Record, own, nil
	}
	if own.Version.Newer(newest.Version) && !offlineUnread.on() {
		return own, own, nil
	}
	return newest, own, err
}

func (o *Offline) get(at ring.ID, op *node.Op) (r node.Result, err error) {
	record, own, err := o.newest(at, op.Key)
	if errors.Is(err, forced.ErrNoCopy) {
		if keyspace.KindOf(op.Key) != keyspace.Block {
			return r, errNeedsQuorum
		}
		err = nil // A download fails at once if a block is missing, but would wait a minute for a quorum.
	}
	record.Place, record.Key = at, op.Key
	visible := o.Copy.Visible(o.shown(record, own))
	r.Show(o.Copy.Now(), &visible, op.Bare)
	return r, err
}

// write stores a put or a delete durably. The key need not be in the copy.
func (o *Offline) write(ctx context.Context, at ring.ID, op *node.Op) (node.Result, error) {
	// Bound: each further iteration requires that another write or a replay has changed the key.
	for {
		latest, own, err := o.newest(at, op.Key)
		uncopied := errors.Is(err, forced.ErrNoCopy)
		if err != nil && !uncopied {
			return node.Result{}, err
		}
		if first, found := own.History.Find(op.Request); found {
			return node.Result{Found: first.Existed, Version: first.Version}, o.awaitSync(at)
		}
		// An earlier attempt may still reach an owner, and would then outrank the client's later writes (mutant
		// offlineRetried). That does no harm to a block, which never changes.
		mayArrive := op.Retry && keyspace.KindOf(op.Key) != keyspace.Block && !offlineRetried.on()
		hidden := keyspace.KindOf(op.Key) == keyspace.Upload && own.Version.IsZero()
		if mayArrive || uncopied && op.If != node.Always || hidden && op.If == node.IfVersion {
			return node.Result{}, errNeedsQuorum
		}
		seen := o.shown(latest, own) // A value that the client could not read must become a conflict.
		visible := o.Copy.Visible(seen)
		if err := op.CheckCondition(&visible); err != nil && !deletesIfPresent(op) {
			return node.Result{}, err
		}
		stamp, err := o.Copy.NextVersion(ctx, latest.Version, o.dates.written.Load(), op)
		if err != nil {
			return node.Result{}, err
		}
		next := node.Record{
			Place: at, Key: bytes.Clone(op.Key), Version: stamp.Version, Request: op.Request, Tombstone: op.Kind == node.OpDelete,
			Manifest: op.Kind == node.OpManifest, Flags: op.Flags, Form: op.Form, Expires: stamp.Expires,
		}
		if !next.Tombstone {
			next.Value = bytes.Clone(op.Value)
		}
		if op.KeepsExpiry() && next.Exists() && visible.Exists() {
			next.Expires = visible.Expires
		}
		existed := visible.Exists() || uncopied // A key outside the copy must not be reported as missing.
		waits := seen.Version == own.Version && !isBorrowed(&own)
		outcome := kv.Outcome{Request: op.Request, Version: stamp.Version, Existed: existed}
		if stamp.Unconfirmed {
			outcome.Number = unconfirmedTTL
		}
		next.History = historyAfter(&seen, waits, outcome)
		// The client has seen the ring's newer value instead of the peer's last write (mutant offlineLoserDropped). If that
		// write has been replayed, it is a conflict already or has been overwritten, which an answer cannot show.
		replayed := own.Version == o.answers.get(op.Key).replayed
		lost := !replayed && o.newPass(ctx).conflicts(&own, &latest) && !o.leavesToSource(&own, &latest) && !offlineLoserDropped.on()
		if lost {
			if err := o.keep(&own); err != nil {
				return node.Result{}, err
			}
		}
		stored, err := o.replace(next, own.Version)
		if err != nil {
			return node.Result{}, err
		}
		if !stored {
			continue
		}
		r := node.Result{Found: existed, Version: stamp.Version, Expires: next.Expires, Fresh: true}
		// The blocks of the ring's value must stay until the ring has this write.
		if own.Manifest && own.Version == latest.Version && !o.hasBorrowedBlocks(&own) {
			r.Replaced = own.Value
		}
		return r, nil
	}
}

// historyAfter returns the History of an offline write that replaces latest. It names the ring's version on which the
// peer's writes are built, however many they are, or else the replay would keep that version as a conflict (mutant
// offlineUnrelated). A plain write has no result, so Outcome.Number is free to pass that version's time along.
func historyAfter(latest *node.Record, offline bool, write kv.Outcome) node.History {
	if latest.Version.IsZero() || offlineUnrelated.on() {
		return kv.HistoryOf(write)
	}
	previous, base := latest.History, latest.Version.Time
	switch {
	case offline:
		base = uint64(previous.At(previous.Len()-1).Number &^ unconfirmedTTL)
	case previous.Len() == 0 || previous.At(previous.Len()-1).Version != latest.Version:
		previous = kv.HistoryOf(kv.Outcome{Request: latest.Request, Version: latest.Version})
	}
	write.Number |= int64(base)
	return forced.Anchored(previous, previous.With(write), base+1)
}

// replace stores an offline write, unless the key's last one no longer has the expected version.
func (o *Offline) replace(record node.Record, expected node.Version) (stored bool, err error) {
	err = o.writes.share(true, func(store node.Store) error {
		done, err := store.Replace([]node.Record{record}, []node.Version{expected})
		if err != nil && !errors.Is(err, node.ErrStoreFull) {
			return fmt.Errorf("%w: %w", node.ErrUnknown, err)
		}
		if stored = err == nil && done[0]; stored && expected.IsZero() {
			o.writes.count.Add(1)
		}
		return err
	})
	if keyspace.KindOf(record.Key) == keyspace.Block {
		o.blocks.Add(1)
	} else {
		raise(&o.dates.written, record.Version.Time)
	}
	if hasUnconfirmedTTL(&record) {
		o.dates.uncorrected.Store(true)
	}
	return stored, err
}

// awaitSync returns when the offline writes at a position are durable, as all that a store lists are.
func (o *Offline) awaitSync(at ring.ID) error {
	return o.writes.share(false, func(store node.Store) error {
		_, err := store.List(pointAt(at), node.Cursor{}, 1)
		return err
	})
}

// dropBlock deletes a block that was written offline. It leaves the ring's blocks alone, because the ring's value still
// needs them, and may even win. The replay frees them; see Peer.Overwritten.
func (o *Offline) dropBlock(at ring.ID, key []byte) error {
	block, err := o.stored(at, key)
	if err != nil || block.Version.IsZero() {
		return err
	}
	return o.writes.drop(entry{Record: block})
}

// isChunked reports whether a record is a part of a chunked value.
func isChunked(r *node.Record) bool {
	kind := keyspace.KindOf(r.Key)
	return r.Manifest || kind == keyspace.Block || kind == keyspace.Upload
}
