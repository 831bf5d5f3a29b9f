package host

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

const (
	drainBatch   = 256 // records that Drain examines at a time
	drainTimeout = time.Minute
)

// formatDrain removes the records of the current data format from a server's store, for a return to the previous format.
type formatDrain struct {
	local       *rpc.Local
	core        *node.Process
	records     node.Store
	localClient *localClient
	limits      dataformat.Sizes // of format 8
}

// drainRedo reads each key whose local record has format 8. That makes the key's owner finish the journal or write the
// log to the pages, and replicate the result.
func (d formatDrain) drainRedo(ctx context.Context) (clean bool, err error) {
	clean = true
	err = d.readSelected(ctx, func(e *node.Entry) (*node.Op, error) {
		record, ok, err := d.records.GetAt(e.Place, e.Key)
		if !ok || !dataformat.IsRedo(&record) {
			return nil, err
		}
		clean = false
		if node.IsJournal(e.Key) {
			return finishJournal(e)
		}
		return &node.Op{Kind: node.OpGet, Key: e.Key}, nil
	}, nil)
	return clean, err
}

// finishJournal returns a read that waits for the transaction of an entry, if the entry is a journal.
func finishJournal(e *node.Entry) (*node.Op, error) {
	if e.Tombstone || !node.IsJournal(e.Key) {
		return nil, nil
	}
	return &node.Op{Kind: node.OpGet, Key: keyspace.TagOfJournal(e.Key), Bare: true, Peek: true}, nil
}

// findOversized searches the local store for records that are too large for format 8. No server creates such records
// any more, but a journal may still hold some, so the search begins only when the current journals have been applied.
func (d formatDrain) findOversized(ctx context.Context) (clean bool, refusal string, err error) {
	if err := d.readSelected(ctx, finishJournal, nil); err != nil {
		return false, "", err
	}
	// Such a read can return while the last commit of its transaction is in flight. Also, the page of an element that
	// the user has just removed stays for a moment.
	if !sleepFor(ctx, d.local.Config.ReplicaTimeout+collection.ReaderGrace) {
		return false, "", ctx.Err()
	}
	clean = true
	found := dataformat.Oversized{Limits: d.limits}
	collections := make(map[string][]byte) // by the key of a page
	err = d.readSelected(ctx, func(e *node.Entry) (*node.Op, error) {
		record, ok, err := d.records.GetAt(e.Place, e.Key)
		if !ok || !found.Exceeds(e.Key, len(record.Value)) {
			return nil, err
		}
		if record.Tombstone {
			found.Add(e.Key, true)
			return nil, nil
		}
		if key, ok := collection.UserKey(record.Value); ok && keyspace.KindOf(e.Key) == keyspace.Page {
			collections[string(e.Key)] = bytes.Clone(key)
		}
		// The local record may be outdated or expired. It then only delays the switch, until it has been replaced.
		clean = false
		return &node.Op{Kind: node.OpGet, Key: e.Key, Bare: true, Peek: true}, nil
	}, func(key []byte, current *node.Result) (err error) {
		if !current.Found || !found.Exceeds(key, current.Size) {
			return nil
		}
		if named, isPage := collections[string(key)]; isPage {
			key, err = collection.CurrentKey(func(gets []node.Op) []node.Answer { return d.getAll(ctx, gets) }, key, named)
		}
		if err == nil {
			found.Add(key, false)
		}
		return err
	})
	if refusal = found.Refusal(); refusal != "" {
		refusal = d.local.Addr + " " + refusal
	}
	if err == nil && found.NeedsPurge() {
		err = errors.New("many long keys have been deleted, and their tombstones remain until --tombstone-grace has passed")
	}
	return clean, refusal, err
}

// readSelected passes each entry of the local store to choose, and executes the gets that it returns. It passes their
// results to got, unless that is nil. It continues after an error, and returns the first one.
func (d formatDrain) readSelected(
	ctx context.Context, choose func(*node.Entry) (*node.Op, error), got func(key []byte, current *node.Result) error,
) (failed error) {
	// Bound: each round continues after the previous one, until the store ends.
	for from, more := (node.Cursor{}), true; more && ctx.Err() == nil; {
		entries, err := d.core.List(ctx, ring.FullArc(), from, drainBatch)
		failed = cmp.Or(failed, err)
		var gets []node.Op
		for i := range entries {
			get, err := choose(&entries[i])
			if failed = cmp.Or(failed, err); get != nil {
				gets = append(gets, *get)
			}
		}
		for i, a := range d.getAll(ctx, gets) {
			if a.Err == nil && got != nil {
				a.Err = got(gets[i].Key, &a.Result)
			}
			failed = cmp.Or(failed, a.Err)
		}
		if more = len(entries) == drainBatch; more {
			from = node.Cursor{Key: entries[drainBatch-1].Key}
		}
	}
	return cmp.Or(failed, ctx.Err())
}

func (d formatDrain) getAll(ctx context.Context, gets []node.Op) []node.Answer {
	if len(gets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	return rpc.DoAll(ctx, d.localClient.doInRing, gets)
}
