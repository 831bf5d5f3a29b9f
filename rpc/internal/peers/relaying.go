package peers

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/reach"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/relay"
	"github.com/chordkv/chord/rpc/internal/self"
)

// relaying implements self.Relaying. To package reach, a connection through a relay is a direct one.
type relaying struct {
	peers    *Peers
	hooks    contract.RelayHooks
	hub      *relay.Hub
	listener *relay.Listener // nil unless this server is a guest
}

var _ self.Relaying = (*relaying)(nil)

// EnableRelaying implements self.Links.
func (rs *routes) EnableRelaying(hooks contract.RelayHooks) self.Relaying {
	p := rs.peers
	r := &relaying{peers: p, hooks: hooks, hub: relay.NewHub(p.local.Addr)}
	if network.IsGuest(p.local.Addr) {
		r.listener = relay.NewListener(rs.life, relay.ListenerConfig{
			Guest: p.local.Addr, Candidates: r.candidates, Connect: p.newAnonymousConn, Aliases: p.aliases,
		})
	}
	p.relaying.Store(r)
	if r.listener != nil {
		rs.start(r.listener.Run)
	}
	return r
}

// candidates returns the servers that may be relays. A joining server knows only those that it has called.
func (r *relaying) candidates() []string { return append(r.peers.addrs(), r.hooks.Known()...) }

// LikelyRelays implements self.Relaying.
func (r *relaying) LikelyRelays(guest string) []string { return r.usable(guest, r.candidates()) }

// usable returns the servers among addrs at which this server looks for a guest, the best first.
func (r *relaying) usable(guest string, addrs []string) []string {
	relays := slices.DeleteFunc(relay.Rank(guest, addrs), func(addr string) bool {
		// The bridge to a relay could itself depend on that relay.
		return addr == r.peers.local.Addr || r.peers.routes.table.Route(addr).State != reach.Direct
	})
	return relays[:min(len(relays), relay.AskedRelays)]
}

// Open implements self.Relaying.
func (r *relaying) Open(ctx context.Context, guest, source string) (relay.Leg, error) {
	own, asked := r.peers.local.Addr, r.LikelyRelays(guest)
	if r.hub.Has(guest) {
		asked = slices.Insert(asked, 0, own)
	}
	var latest atomic.Pointer[relay.Referral]
	open := func(ctx context.Context, addr string) (relay.Leg, error) {
		if addr == own {
			return r.hub.Call(ctx, guest, source)
		}
		leg, err := r.openAt(ctx, addr, guest)
		if referral := (*relay.Referral)(nil); errors.As(err, &referral) {
			latest.Store(referral)
		}
		return leg, err
	}
	leg, err := relay.First(ctx, asked, open)
	referral := latest.Load()
	if err == nil || referral == nil {
		return leg, err
	}
	referred := slices.DeleteFunc(r.usable(guest, referral.Relays), func(addr string) bool { return slices.Contains(asked, addr) })
	if len(referred) == 0 {
		return leg, err
	}
	return relay.First(ctx, referred, open)
}

// openAt uses the remote of a relay, so the leg ends as soon as that relay is declared down.
func (r *relaying) openAt(ctx context.Context, addr, guest string) (relay.Leg, error) {
	via, err := r.peers.acquire(addr)
	if err != nil {
		return relay.Leg{}, err
	}
	defer via.release()
	conn := via.conn.ClientConn
	if link.IsBulk(ctx) {
		if conn, err = via.relayedBulk.get(addr, via.conn.Open, r.peers.dial); err != nil {
			return relay.Leg{}, err
		}
	}
	leg, err := relay.Open(ctx, conn, addr, guest)
	if err != nil {
		return relay.Leg{}, r.peers.explain(via, err)
	}
	via.pins.Add(1)
	return leg.OnClose(func() { via.pins.Add(-1) }), nil
}

func (r *relaying) Hub() *relay.Hub              { return r.hub }
func (r *relaying) Listener() *relay.Listener    { return r.listener }
func (r *relaying) Status() contract.GuestStatus { return r.listener.Status() }
func (r *relaying) Guests() []string             { return r.hub.Guests() }
func (r *relaying) SetRingHasGuests(has bool)    { self.SetRingHasGuests(r.peers.local, has) }

// Incoming implements self.Relaying.
func (r *relaying) Incoming() net.Listener {
	if r.listener == nil {
		return nil
	}
	return r.listener
}

// IsPeerToPeer implements self.Relaying.
func (r *relaying) IsPeerToPeer(ctx context.Context, addr string) (peer, member bool) {
	conn, err := r.peers.newAnonymousConn(addr)
	if err != nil {
		return false, false
	}
	defer conn.Close()
	hello, _ := link.Greeting(ctx, addr, conn) // nil after an error
	return hello.GetPeerToPeer(), hello.GetMember()
}

// AskOffer implements self.Relaying.
func (r *relaying) AskOffer(ctx context.Context, addr string) error {
	conn, err := r.peers.newAnonymousConn(addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = link.Invoke(ctx, addr, chordv1.NewRelayServiceClient(conn).Offer, new(chordv1.OfferRequest))
	return err
}

// AnnounceExit implements self.Relaying.
func (r *relaying) AnnounceExit(ctx context.Context, addr string, left bool) error {
	request := &chordv1.AnnounceExitRequest{Self: self.HelloRequest(r.peers.local).GetSelf(), Left: left}
	_, err := ask(ctx, r.peers, ring.Ref{Addr: addr}, chordv1.NewRelayServiceClient, chordv1.RelayServiceClient.AnnounceExit, request)
	return err
}

// directAddr returns the address at which this server accepts connections, or would if it were not a guest.
func (p *Peers) directAddr() string {
	if r := p.relaying.Load(); r != nil {
		return r.hooks.DirectAddr
	}
	return p.local.Addr
}

// newAnonymousConn returns a new connection to addr that uses no bridge. Its calls do not carry self.FromKey, so a server
// that cannot call back does not refuse them.
func (p *Peers) newAnonymousConn(addr string) (*grpc.ClientConn, error) {
	return link.NewConn(addr, append([]grpc.DialOption{grpc.WithContextDialer(p.connect)}, p.dial...)...)
}
