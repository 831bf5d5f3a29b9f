package server

import (
	"context"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/gate"
)

// track reports a finished operation to the statistics behind the command "chord top". It skips operations that are
// counted elsewhere. A forwarded operation has been counted by the forwarding server. An operation that has reached the
// wrong owner is counted when the client sends it again.
func (s *Server) track(ctx context.Context, by *access.Grant, op *node.Op, start, end time.Time, err error) {
	redirected := err != nil && errors.Is(err, node.ErrNotOwner)
	if !gate.IsClient(by) || start.IsZero() || redirected {
		return
	}
	batch := s.opts.Activity.Finished(activity.GRPC, activity.One(op.Kind != node.OpGet, err != nil), end.Sub(start), end)
	batch.Stored(op.Key)
	if batch.Slow() {
		var client net.Addr
		if p, ok := peer.FromContext(ctx); ok {
			client = p.Addr
		}
		batch.DescribeOp(client, end, op.Kind.String(), op.Key)
	}
}
