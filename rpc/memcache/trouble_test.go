package memcache

import (
	"context"
	"fmt"
	"slices"
	"strings"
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

// A gat that fails after one of its writes does not report that nothing was applied. The next command is unaffected.
func TestPartlyAppliedGat(t *testing.T) {
	const unknown, unapplied = "outcome unknown", "try again, nothing applied"
	late, take := context.DeadlineExceeded, &item.Edit{Kind: item.Take}
	touched, end := request{op: node.Op{Kind: node.OpTouch}, reply: sayTouched}, request{reply: sayEnd}
	taken := request{op: node.Op{Kind: node.OpGet}, edit: take, result: node.Result{Found: true}, reply: sayValue}
	absent := request{op: touched.op, err: refused(node.Missing), reply: sayTouched}
	lateRead := request{err: late, reply: sayValue}
	for name, test := range map[string]struct {
		requests []request
		want     string
	}{
		"touch":        {[]request{touched, lateRead, end}, unknown},
		"delete":       {[]request{taken, {edit: take, err: late, reply: sayValue}, end}, unknown},
		"binary":       {[]request{touched, {err: late, reply: sayPacketValue}}, unknown},
		"missing key":  {[]request{absent, lateRead, end}, unapplied},
		"next command": {[]request{touched, end, lateRead, end}, unapplied},
	} {
		s := &session{run: &run{requests: test.requests}}
		var r door.Run
		if s.reply(&r, 0); !strings.Contains(string(r.Out), test.want) {
			t.Errorf("%s: got %q, want %q", name, r.Out, test.want)
		}
	}
}
