package wire

import (
	"errors"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/chordkv/chord/node"
)

// A program that does not know the reason CLOSED must decode the error as ErrConsistency, whatever else the error
// wraps.
func TestClosedIsTooFewReplicas(t *testing.T) {
	for _, why := range []error{nil, node.ErrUnreachable, node.ErrNotReady} {
		m := ErrorToItem(&node.ClosedError{Err: errors.Join(why)})
		if m.GetReason() != "CLOSED,CONSISTENCY" || codes.Code(m.GetCode()) != codes.Unavailable {
			t.Errorf("because of %v: got %v", why, m)
		}
	}
}
