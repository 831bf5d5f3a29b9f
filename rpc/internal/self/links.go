package self

import (
	"context"
	"net"
	"time"

	"github.com/chordkv/chord/internal/contract"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// Links is what a server's incoming side needs from its outgoing side to handle partial network faults; see package
// internal/reach.
type Links interface {
	// Admit returns wire.ErrNoWayBack for a call from the server at from, if this server cannot call it back. It may
	// first wait briefly for the link to recover.
	Admit(ctx context.Context, from string) error
	// AdmitProbe is like Admit, but for a probe. It never waits.
	AdmitProbe(from string) error
	// CallBack returns an error unless the server with the given ID responds on a new connection to addr.
	CallBack(ctx context.Context, addr string, id [16]byte) error
	// Alias returns where the latest connection has reached the server that advertises addr, or "" if that was addr.
	Alias(addr string) string
	// CheckDestination returns an error unless this server can be a bridge to the server at addr.
	CheckDestination(ctx context.Context, addr string) error
	// Bridge opens a connection to the server at addr on behalf of another server.
	Bridge(ctx context.Context, addr string) (net.Conn, error)
	// Revocations asks the server at addr for its copy of the revocation list.
	Revocations(ctx context.Context, addr string) (*chordv1.RevocationsResponse, error)
	// LongestRoundTrip returns the estimated round trip to the most distant peer.
	LongestRoundTrip() time.Duration
	// EnableRelaying lets this server call guests. If it is a guest itself, it starts to register at relays.
	EnableRelaying(contract.RelayHooks) Relaying
	// Busy reports that this server takes part in a slow transfer, which may fill its link. It never blocks.
	Busy()
	// PeerBusy is like Busy for the server at addr.
	PeerBusy(addr string)
	// Late asks the peers to wait longer for this server, whose process runs late. It never blocks.
	Late(grace time.Duration)
	// PeerLate handles such a warning from the server at addr.
	PeerLate(addr string, grace time.Duration)
}

// Metadata keys of RPCs between servers. All are optional, and clients send none.
const (
	FromKey  = "chord-from"  // the caller's advertised address
	ProbeKey = "chord-probe" // present if the call is a probe
	BusyKey  = "chord-busy"  // present if the call is a warning from Links.Busy
	LateKey  = "chord-late"  // the grace in a warning from Links.Late, such as "1.5s"
)

// SetLinks connects the server's outgoing side. Call it before creating the Server.
func SetLinks(l *Local, links Links) { l.links = links }

// LinksOf returns what SetLinks has set, or nil.
func LinksOf(l *Local) Links { return l.links }
