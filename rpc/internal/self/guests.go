package self

import (
	"context"
	"net"
	"strings"

	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/relay"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Relaying is a server's part in reaching guests; see package relay.
type Relaying interface {
	// Hub holds the guests for which this server relays.
	Hub() *relay.Hub
	// Listener returns nil unless this server is a guest.
	Listener() *relay.Listener
	// LikelyRelays returns the other servers at which this server would look for a guest.
	LikelyRelays(guest string) []string
	// Open opens a leg to any guest of the ring, for a caller at the address source.
	Open(ctx context.Context, guest, source string) (relay.Leg, error)

	HostRelaying
}

// HostRelaying is the part of Relaying that the program around the server uses.
type HostRelaying interface {
	// Incoming returns the listener on which a guest must serve, or nil if this server is not a guest.
	Incoming() net.Listener
	// Status describes this server, which must be a guest.
	Status() contract.GuestStatus
	// Guests returns the sorted addresses of the guests for which this server relays.
	Guests() []string
	// SetRingHasGuests starts or stops refusing the servers that cannot call guests.
	SetRingHasGuests(has bool)
	// IsPeerToPeer reports whether a peer responds at addr, and whether a member of a ring does. This server does not
	// introduce itself.
	IsPeerToPeer(ctx context.Context, addr string) (peer, member bool)
	// AskOffer returns why the server at addr would not relay for this one, or nil if it would.
	AskOffer(ctx context.Context, addr string) error
	// AnnounceExit tells the server at addr that this one is about to stop.
	AnnounceExit(ctx context.Context, addr string, left bool) error
}

// A server that cannot call guests would take them for failed, and take over their keys. A ring with guests therefore
// keeps such servers out, in both directions, as format.go does for data formats.

// guestsFence follows the cluster ID in the RPCs of a ring with guests, so that an older server rejects them.
const guestsFence = "/guests"

// SetRingHasGuests implements the method of Relaying with that name.
func SetRingHasGuests(l *Local, has bool) { l.hasGuests.Store(has) }

// RingHasGuests returns what SetRingHasGuests has set.
func RingHasGuests(l *Local) bool { return l.hasGuests.Load() }

// AdmitRelease returns an error for the RPC of a server that cannot call this ring's guests. The error makes a starting
// server exit if this server is one of its seeds.
func AdmitRelease(ctx context.Context, l *Local) error {
	if !RingHasGuests(l) {
		return nil
	}
	if agent := metadata.ValueFromIncomingContext(ctx, "user-agent"); len(agent) > 0 && strings.HasPrefix(agent[0], link.GuestAwareAgent) {
		return nil
	}
	return errlike.New(wire.ErrWrongCluster, "%s refuses this server, because the ring has peers behind NAT, which this server's build cannot reach. "+
		"Start this server with the newer build", l.Addr)
}

func ignorantOfGuests(addr string) error {
	return wire.Unreachable(addr, "the server runs an older build that cannot reach the ring's peers behind NAT", false)
}
