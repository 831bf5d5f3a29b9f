package client

import (
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
)

// checkSize returns an error that wraps node.ErrInvalid if an operation exceeds the limits in a Hello.
func checkSize(op *node.Op, hello *node.Hello) error {
	switch {
	case keyspace.TooLong(op.Name(), hello.MaxKeyBytes):
		return fmt.Errorf("%w: the key has %d bytes, but the limit is %d", node.ErrInvalid, keyspace.Size(op.Key), hello.MaxKeyBytes)
	case op.Kind == node.OpTxn:
		return op.CheckTxnSize(hello.MaxValueBytes)
	case len(op.Value) > hello.MaxValueBytes && op.Kind != node.OpProgram:
		return fmt.Errorf("%w: the value has %d bytes, but the limit is %d", node.ErrInvalid, len(op.Value), hello.MaxValueBytes)
	}
	return nil
}

// limitsMayRise reports whether a Hello precedes the switch to the current data format, which raises the limits.
func limitsMayRise(hello *node.Hello) bool {
	return hello.DataFormat > 0 && dataformat.Step(hello.FormatStep).Required() < dataformat.Current
}

// refreshLimits asks for a new Hello in place of the cached one. It returns the cached one if that fails.
func (c *Client) refreshLimits(ctx context.Context, deadline time.Time, cached *node.Hello) *node.Hello {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	h, err := c.enter(ctx)
	if err != nil || h.Cluster != cached.Cluster || h.Placement != cached.Placement {
		return cached
	}
	c.hello.CompareAndSwap(cached, &h)
	return &h
}
