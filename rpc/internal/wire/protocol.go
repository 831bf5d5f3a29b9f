package wire

import (
	"fmt"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// A ring uses protocol version 3, in which a majority of a key's replicas grants ownership. A caller always sends
// version 1 in Hello, because the oldest programs refuse anything else, and sends its newest version in a separate
// field. Servers older than version 3 are refused, and refuse to join, because their owners act without a grant.
// Version 1 clients can still read and write, since every server forwards. They cannot look up keys in a ring with slot
// placement, which version 2 introduced.
const (
	ProtocolVersion = 1
	slotProtocol    = 2
	BallotProtocol  = 3
)

// SetPlacement sets the protocol version and the key placement in a Hello response. newest is the newest version that
// the caller supports.
func SetPlacement(answer *chordv1.HelloResponse, rule ring.Placement, newest uint32) {
	answer.Protocol = ProtocolVersion
	if newest >= slotProtocol {
		answer.Placement = uint32(rule)
		if rule == ring.BySlot {
			answer.Protocol = slotProtocol
		}
	}
	if newest >= BallotProtocol {
		answer.Protocol = BallotProtocol
	}
}

// placementFromProto decodes the placement that SetPlacement has set.
func placementFromProto(m *chordv1.HelloResponse) (ring.Placement, error) {
	if m.GetPlacement() > uint32(ring.Unplaced) {
		return 0, BadField("placement", "%d is not a known placement", m.GetPlacement())
	}
	return ring.Placement(m.GetPlacement()), nil
}

// CheckCaller refuses a server whose version predates ballots.
func CheckCaller(m *chordv1.HelloRequest) error {
	if m.GetSelf() == nil || m.GetNewest() >= BallotProtocol {
		return nil
	}
	return fmt.Errorf("%w: the calling server runs an older version that cannot share a ring with this server: %s", node.ErrInvalid, allAtOnce)
}

// CheckMember refuses to share a ring with a server whose version predates ballots.
func CheckMember(h node.Hello) error {
	if h.Protocol >= BallotProtocol {
		return nil
	}
	return errlike.New(node.ErrInvalid, "%s runs an older version (%s) that cannot share a ring with this server: %s", h.Addr, h.Version, allAtOnce)
}

const allAtOnce = "stop all servers of the ring, then start them all with the new version"

// CheckLookup refuses a lookup by a caller that is too old for the ring's key placement.
func CheckLookup(newest uint32, rule ring.Placement) error {
	if newest >= slotProtocol || rule != ring.BySlot {
		return nil
	}
	return fmt.Errorf("%w: this client is too old for a ring that places keys by hash slot: the client can read and write keys, "+
		"but must be upgraded to look up, scan, export or watch keys", node.ErrInvalid)
}

// OtherProtocol returns the error for a peer that uses an unsupported protocol version.
func OtherProtocol(theirs uint32) error {
	return errlike.New(node.ErrInvalid, "the peer uses protocol version %d, but this program supports only up to version %d", theirs, BallotProtocol)
}
