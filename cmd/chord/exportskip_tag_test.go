package main

import (
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// An export skips a hash tag whose journal lies in a damaged range, and no other keys.
func TestBlockedTag(t *testing.T) {
	whole, _ := ring.BySlot.TagArc([]byte("{tag}"))
	journal := ring.BySlot.Of([]byte("{tag}journal"))
	closed := &node.ClosedError{Arc: ring.Arc{After: journal.Prev(), Through: journal}, Damaged: []node.Member{{Addr: "a:1"}}}
	c := skippingClient{placement: ring.BySlot}
	for _, arc := range []ring.Arc{{Through: closed.Arc.After}, {After: journal}} {
		if tag, blocked := c.blockedTag(closed, arc); !blocked || tag.Through != whole.Through || !tag.Contains(ring.BySlot.Of([]byte("{tag}key"))) {
			t.Errorf("%v: got %v, %v; want %v", arc, tag, blocked, whole)
		}
	}
	if tag, blocked := c.blockedTag(closed, ring.Arc{After: whole.Through}); blocked {
		t.Errorf("after the tag: got %v", tag)
	}
}
