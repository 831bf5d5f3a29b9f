package host

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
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
	case stage == dataformat.Active && r.local.Identity.Incarnation > 1: // a new server has nothing to upgrade
		r.log.Info().Msg("the ring now uses data format 8, and refuses servers that cannot read it")
	case stage == dataformat.Held:
		r.log.Info().Msg(`the ring has returned to data format 7, and admits older servers; "chord data-format 8" undoes that`)
	default:
		r.log.Debug().Stringer("stage", stage).Msg("the ring is switching its data format")
	}
	return nil
}

// Drain reads each key whose local record has format 8. That makes the key's owner finish the journal or write the log
// to the pages, and replicate the result.
func (r *upgradeRing) Drain(ctx context.Context) (clean bool) {
	var failed error
	found := 0
	// Bound: each round continues after the previous one, until the store ends.
	for from, more := (node.Cursor{}), true; more && ctx.Err() == nil; {
		entries, err := r.core.List(ctx, ring.FullArc(), from, drainBatch)
		gets, unread := r.redoGets(entries)
		found += len(gets)
		failed = cmp.Or(failed, err, unread, r.getAll(ctx, gets))
		if more = len(entries) == drainBatch; more {
			from = node.Cursor{Key: entries[drainBatch-1].Key}
		}
	}
	if failed != nil && ctx.Err() == nil {
		r.logThrottle.Do("drain", func() {
			r.log.Warn().Err(failed).Int("records", found).Msg("could not convert all records to data format 7; retrying")
		})
	}
	return found == 0 && failed == nil && ctx.Err() == nil
}

// redoGets returns a get for each entry whose local record has format 8.
func (r *upgradeRing) redoGets(entries []node.Entry) (gets []node.Op, failed error) {
	for _, e := range entries {
		if e.Tombstone {
			continue
		}
		record, ok, err := r.data.records.GetAt(e.Place, e.Key)
		if failed = cmp.Or(failed, err); ok && dataformat.IsRedo(&record) {
			gets = append(gets, node.Op{Kind: node.OpGet, Key: e.Key})
		}
	}
	return gets, failed
}

func (r *upgradeRing) getAll(ctx context.Context, gets []node.Op) (err error) {
	if len(gets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	for _, a := range rpc.DoAll(ctx, r.localClient.Do, gets) {
		err = cmp.Or(err, a.Err)
	}
	return err
}
