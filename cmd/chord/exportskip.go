package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// skippingClient implements "chord export --skip-unavailable". It skips only what the ring's owner of a key reports as
// having no quorum, so a slow server or a failover never costs a key.
type skippingClient struct {
	client
	placement ring.Placement
	timeout   time.Duration
	skipped   *[]ring.Arc
}

// scanOffset returns the distance of a position from the start of a scan of the whole ring.
func scanOffset(id ring.ID) ring.ID { return ring.Distance(ring.FullArc().After.Next(), id) }

// Scan always covers the whole ring.
func (c skippingClient) Scan(ctx context.Context, _ ring.Arc, after node.Cursor, opts rpc.ScanOptions, fn func(node.Record) error) error {
	whole, progress := ring.FullArc(), opts.Progress
	opts.Progress = nil
	done, retried := whole.After, false
	var tags []ring.Arc // that cannot be read, because their journals are unavailable
	// Bound: each iteration passes a key range, adds a tag, or is the only retry for that range.
	for {
		if after.Key != nil {
			done = c.placement.Of(after.Key).Prev()
		}
		arc, available, err := c.next(ctx, done, tags)
		if err != nil {
			return err
		}
		if available {
			var stopped error
			err = c.client.Scan(ctx, arc, after, opts, func(r node.Record) error {
				stopped, after = fn(r), node.Cursor{Key: append([]byte(nil), r.Key...)}
				return stopped
			})
			if tag, blocked := c.blockedTag(err, arc); blocked && stopped == nil {
				tags = append(tags, tag)
				continue
			}
			if errors.Is(err, node.ErrConsistency) && stopped == nil && !retried { // The range may just have lost its quorum.
				retried = true
				continue
			}
		} else if last := len(*c.skipped) - 1; last >= 0 && (*c.skipped)[last].Through == arc.After {
			(*c.skipped)[last].Through = arc.Through
		} else {
			*c.skipped = append(*c.skipped, arc)
		}
		if err != nil || arc.Through == whole.Through {
			return err
		}
		done, after, retried = arc.Through, node.Cursor{}, false
		progress(ring.Arc{After: whole.After, Through: done}.Share())
	}
}

// blockedTag returns the key range of the hash tag that has failed the scan of arc, if the cause is a damaged range
// next to arc that divides the tag.
func (c skippingClient) blockedTag(err error, arc ring.Arc) (tag ring.Arc, blocked bool) {
	const tagBytes = 6 // of a position; see ring.Placement.Of
	var closed *node.ClosedError
	if !errors.As(err, &closed) || len(closed.Damaged) == 0 || len(closed.Arc.Overlap(arc)) > 0 || c.placement != ring.BySlot {
		return tag, false
	}
	for _, end := range []ring.ID{closed.Arc.After, closed.Arc.Through} {
		tag = ring.Arc{After: end, Through: end}
		for i := tagBytes; i < len(end); i++ {
			tag.After[i], tag.Through[i] = 0, 0xff
		}
		if len(tag.Overlap(arc)) > 0 {
			return tag, true
		}
	}
	return tag, false
}

// next returns a key range that starts after a position, and whose keys are either all available or all unavailable.
func (c skippingClient) next(ctx context.Context, after ring.ID, tags []ring.Arc) (arc ring.Arc, available bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	trace, err := c.Lookup(ctx, after.Next(), nil)
	if err != nil {
		return arc, false, err
	}
	owner := trace.Owner.Self
	report, err := c.Observe(ctx, owner.Addr, &chordv1.ObserveRequest{After: math.MaxUint64, SamplesAfterMs: math.MaxInt64})
	if err != nil {
		return arc, false, err
	}
	ends, available := []ring.ID{owner.ID}, true
	unavailable := slices.Clone(tags)
	for _, closed := range report.GetStatus().GetClosed() {
		unavailable = append(unavailable, arcOfWire(closed.GetArc()))
	}
	for _, part := range unavailable {
		ends, available = append(ends, part.After, part.Through), available && !part.Contains(after.Next())
	}
	arc = ring.Arc{After: after, Through: ring.FullArc().Through}
	for _, end := range ends {
		if arc.Contains(end) {
			arc.Through = end
		}
	}
	return arc, available, nil
}

// Do reports an unavailable page or block as missing. The export then skips the value, and names its key.
func (c skippingClient) Do(ctx context.Context, op node.Op) (node.Result, error) {
	r, err := c.client.Do(ctx, op)
	if errors.Is(err, node.ErrKeysClosed) && keyspace.DatabaseOf(op.Key) < 0 {
		return node.Result{}, nil
	}
	return r, err
}

const hintSkippedRanges = `"chord doctor" names the missing servers. A chunked value with pieces in those ranges is incomplete, and may be reported as corrupt.`

// describeUnavailable lists the skipped key ranges in the syntax of --arc.
func describeUnavailable(arcs []ring.Arc) string {
	text := shareOfKeys(forced.Share(arcs)) + ", in these unavailable key ranges:"
	for _, arc := range arcs {
		text += fmt.Sprintf("\n    %s..%s", arc.After, arc.Through)
	}
	return text
}

// suggestSkipping follows the error of an export. A scan that the replicas deny also lacks a quorum.
func (a *app) suggestSkipping(err error, f exportFlags) {
	if errors.Is(err, node.ErrConsistency) && !errors.Is(err, access.ErrDenied) && !f.skipUnavailable && !f.strict {
		a.Note("To export only the keys that have a quorum, add --skip-unavailable.")
	}
}
