package chunk

import (
	"context"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// leftoverPages returns one Leftover for each collection that has obsolete pages. It assumes that an update is no
// longer in flight if it wrote its pages before the cutoff.
func leftoverPages(ctx context.Context, c *caller, sets collection.PageSets, cutoff time.Time) (left []Leftover, err error) {
	do := func(ops []node.Op) []node.Answer { return rpc.DoAll(ctx, c.do, ops) }
	sweep := collection.Sweep{Ring: do, Peek: do, Abandoned: func(v node.Version) bool { return v.Millis() <= cutoff.UnixMilli() }}
	for _, set := range sets {
		f, err := sweep.Examine(*set)
		if err != nil {
			return nil, err
		}
		if len(f.Deletes) == 0 {
			continue
		}
		l, id := Leftover{Key: f.Key, Blocks: int64(len(f.Deletes)), deletes: f.Deletes}, set.Collection()
		copy(l.Upload[:], id[:])
		for _, op := range f.Deletes {
			if at := time.UnixMilli(op.Version.Millis()); at.After(l.Last) {
				l.Last = at
			}
		}
		left = append(left, l)
	}
	return left, nil
}

// deletePages executes conditional deletes, and returns how many of them applied.
func deletePages(ctx context.Context, c *caller, deletes []node.Op) (n int64, err error) {
	for _, a := range rpc.DoAll(ctx, c.do, deletes) {
		if a.Err == nil {
			n++
		} else if !errors.Is(a.Err, node.ErrCondition) {
			err = a.Err
		}
	}
	return n, err
}
