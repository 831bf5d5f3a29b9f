package client

import (
	"context"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// A short call is an operation on the gRPC connection, in place of a frames stream that would have to be opened first.
// Only frames report the progress of a slow transfer, so a short call must be small, and a retry never is one.

const (
	maxShortCalls = 4
	maxShortBytes = 32 << 10
)

// UseOneConnection implements contract.Client.
func (c internals) UseOneConnection() { c.shortCalls.Store(maxShortCalls) }

// isShortCall reports whether an operation should be a short call, and counts it.
func (c *Client) isShortCall(op *node.Op) bool {
	if c.shortCalls.Load() <= 0 || len(op.Value) > maxShortBytes || op.Kind == node.OpProgram {
		return false
	}
	left := c.shortCalls.Add(-1)
	return left >= 0
}

// callShort makes a short call. The get of a large value fails with link.ErrMessageTooLarge.
func (c *Client) callShort(ctx context.Context, s *server, call *wire.OpCall, deadline, latest time.Time) (node.Result, error) {
	longest := maxClientMessage // the reply to a write must not be lost
	if call.Op.Kind == node.OpGet {
		longest = maxShortBytes
	}
	ops := s.conn.OpsOverGRPC(longest)
	defer ops.Close()
	result, err := s.call(ctx, ops, call, deadline, latest)
	if err != nil {
		c.shortCalls.Store(0)
	}
	return result, err
}
