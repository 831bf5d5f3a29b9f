package wire

import (
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// ClosureToProto encodes the details of an unavailable key range. It returns nil if e is nil.
func ClosureToProto(e *node.ClosedError) *chordv1.ClosedArc {
	if e == nil {
		return nil
	}
	return &chordv1.ClosedArc{
		Arc: ArcToProto(e.Arc), Keep: addressesOf(e.Keep), Missed: addressesOf(e.Missed), Damaged: addressesOf(e.Damaged),
		OpensMs: e.Opens.Milliseconds(),
	}
}

// closureFromProto decodes the output of ClosureToProto. It returns plain node.ErrKeysClosed if the details are missing
// or invalid.
func closureFromProto(m *chordv1.ClosedArc) error {
	arc, err := ArcFromProto("arc", m.GetArc())
	if err != nil {
		return node.ErrKeysClosed
	}
	e := &node.ClosedError{Arc: arc, Opens: time.Duration(min(max(m.GetOpensMs(), 0), maxOpensMs)) * time.Millisecond}
	for _, list := range []struct {
		from []string
		to   *[]node.Member
	}{{m.GetKeep(), &e.Keep}, {m.GetMissed(), &e.Missed}, {m.GetDamaged(), &e.Damaged}} {
		for _, addr := range list.from {
			if checkAddr("member", addr) != nil {
				return node.ErrKeysClosed
			}
			*list.to = append(*list.to, node.Member{Addr: addr})
		}
	}
	return e
}

// maxOpensMs is a hundred years. The limit keeps a time.Duration from overflowing.
const maxOpensMs = 100 * 365 * 24 * 60 * 60 * 1000

func addressesOf(members []node.Member) []string {
	addrs := make([]string, len(members))
	for i, m := range members {
		addrs[i] = m.Addr
	}
	return addrs
}
