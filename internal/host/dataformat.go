package host

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

const (
	drainBatch   = 256 // records that Drain examines at a time
	drainTimeout = time.Minute
)

// formatStep returns the step that the server's previous run has saved.
func (d *data) formatStep() dataformat.Step {
	if d.dir == nil {
		return 0
	}
	return dataformat.Step(d.dir.FormatStep())
}

func (r *upgradeRing) Stepped(step dataformat.Step) error {
	if r.data.dir != nil {
		if err := r.data.dir.RaiseFormat(uint64(step)); err != nil {
			r.logThrottle.Do("format", func() { r.log.Error().Err(err).Msg("cannot save the ring's data format") })
			return fmt.Errorf("save the ring's data format: %w", err)
		}
	}
	stage := step.Stage()
	switch {
	case step.Format() > r.upgrade.Format() && r.local.Identity.Incarnation > 1: // a new server has nothing to upgrade
		r.log.Info().Msgf("the ring now uses data format %d, and refuses servers that cannot read it", step.Format())
	case stage == dataformat.Held:
		r.log.Info().Msgf(`the ring is held at data format %d, and admits older servers; "chord data-format %d" undoes that`, step.Format(), dataformat.Current)
	default:
		r.log.Debug().Stringer("stage", stage).Msg("the ring is switching its data format")
	}
	return nil
}

func (r *upgradeRing) Drain(ctx context.Context, format int) (clean bool, refusal string) {
	var err error
	if format == redo.Format {
		clean, err = r.drainRedo(ctx)
	} else {
		clean, refusal, err = r.findOversized(ctx)
	}
	switch {
	case refusal != "":
		r.log.Warn().Str("reason", refusal).Msgf("the ring cannot return to data format %d", format-1)
	case err != nil && ctx.Err() == nil:
		r.logThrottle.Do("drain", func() {
			r.log.Warn().Err(err).Msgf("could not convert all records to data format %d; retrying", format-1)
		})
	}
	return clean && err == nil, refusal
}

// drainRedo reads each key whose local record has format 8. That makes the key's owner finish the journal or write the
// log to the pages, and replicate the result.
func (r *upgradeRing) drainRedo(ctx context.Context) (clean bool, err error) {
	clean = true
	err = r.readSelected(ctx, func(e *node.Entry) (*node.Op, error) {
		record, ok, err := r.data.records.GetAt(e.Place, e.Key)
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
func (r *upgradeRing) findOversized(ctx context.Context) (clean bool, refusal string, err error) {
	if err := r.readSelected(ctx, finishJournal, nil); err != nil {
		return false, "", err
	}
	// Such a read can return while the last commit of its transaction is in flight. Also, the page of an element that
	// the user has just removed stays for a moment.
	if err := r.live.Sleep(ctx, r.local.Config.ReplicaTimeout+collection.ReaderGrace); err != nil {
		return false, "", err
	}
	clean = true
	found := dataformat.Oversized{Limits: r.upgrade.Limits().Format8}
	collections := make(map[string][]byte) // by the key of a page
	err = r.readSelected(ctx, func(e *node.Entry) (*node.Op, error) {
		record, ok, err := r.data.records.GetAt(e.Place, e.Key)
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
			key, err = collection.CurrentKey(func(gets []node.Op) []node.Answer { return r.getAll(ctx, gets) }, key, named)
		}
		if err == nil {
			found.Add(key, false)
		}
		return err
	})
	if refusal = found.Refusal(); refusal != "" {
		refusal = r.local.Addr + " " + refusal
	}
	if err == nil && found.NeedsPurge() {
		err = errors.New("many long keys have been deleted, and their tombstones remain until --tombstone-grace has passed")
	}
	return clean, refusal, err
}

// readSelected passes each entry of the local store to choose, and executes the gets that it returns. It passes their
// results to got, unless that is nil. It continues after an error, and returns the first one.
func (r *upgradeRing) readSelected(
	ctx context.Context, choose func(*node.Entry) (*node.Op, error), got func(key []byte, current *node.Result) error,
) (failed error) {
	// Bound: each round continues after the previous one, until the store ends.
	for from, more := (node.Cursor{}), true; more && ctx.Err() == nil; {
		entries, err := r.core.List(ctx, ring.FullArc(), from, drainBatch)
		failed = cmp.Or(failed, err)
		var gets []node.Op
		for i := range entries {
			get, err := choose(&entries[i])
			if failed = cmp.Or(failed, err); get != nil {
				gets = append(gets, *get)
			}
		}
		for i, a := range r.getAll(ctx, gets) {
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

func (r *upgradeRing) getAll(ctx context.Context, gets []node.Op) []node.Answer {
	if len(gets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	return rpc.DoAll(ctx, r.localClient.doInRing, gets)
}
