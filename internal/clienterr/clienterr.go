package clienterr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// unavailable lists the causes of chord.ErrUnavailable.
var unavailable = []error{
	node.ErrConsistency, node.ErrKeysClosed, node.ErrMinority, node.ErrNoRoute, node.ErrNotOwner, node.ErrSuperseded,
	node.ErrNotReady, node.ErrNoNode, node.ErrUnreachable, access.ErrCrowded, context.DeadlineExceeded,
}

// permanent lists the causes that no retry removes.
var permanent = []error{rpc.ErrClosed, access.ErrLogin, access.ErrDenied, access.ErrStranger}

// Unavailable reports whether the ring could not serve an operation in time, so that a later attempt may succeed.
func Unavailable(err error) bool {
	is := func(target error) bool { return errors.Is(err, target) }
	return slices.ContainsFunc(unavailable, is) && !slices.ContainsFunc(permanent, is)
}

// Combine is like errors.Join, but keeps the text on one line.
func Combine(first, second error) error {
	if first == nil || second == nil {
		return cmp.Or(first, second)
	}
	return fmt.Errorf("%w: %w", first, second)
}
