package memcache

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/item"
)

// A gat reports an unknown outcome if any of its writes has one, however its other keys have failed.
func TestUnknownOutcomeOutranksOtherErrors(t *testing.T) {
	late := context.DeadlineExceeded
	unknown := fmt.Errorf("%w: %w", node.ErrUnknown, late)
	take := &item.Edit{Kind: item.Take}
	for name, requests := range map[string][]request{
		"delete":         {{edit: take, err: late, reply: sayValue}, {edit: take, err: unknown, reply: sayValue}},
		"touch":          {{err: late, reply: sayTouched}, {err: unknown, reply: sayTouched}},
		"touch and read": {{err: late, reply: sayValue}, {err: unknown, reply: sayTouched}},
	} {
		for range 2 {
			s := &session{run: &run{requests: append(slices.Clone(requests), request{reply: sayEnd})}}
			var r door.Run
			if s.reply(&r, 0); string(r.Out) != "SERVER_ERROR outcome unknown\r\n" {
				t.Errorf("%s, first error %v: got %q", name, requests[0].err, r.Out)
			}
			slices.Reverse(requests)
		}
	}
}
