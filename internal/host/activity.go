package host

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/node"
)

// doForProgram is Do for the program that embeds the server. Unlike the server's own operations, those of the program
// appear in chord top.
func (i *localClient) doForProgram(ctx context.Context, op node.Op) (node.Result, error) {
	began := time.Now()
	r, err := i.Do(ctx, op)
	now := time.Now()
	batch := i.activity.Finished(activity.Embedded, activity.One(op.Kind != node.OpGet, err != nil), now.Sub(began), now)
	batch.Stored(op.Key)
	if batch.Slow() {
		batch.DescribeOp(nil, now, op.Kind.String(), op.Key)
	}
	return r, err
}
