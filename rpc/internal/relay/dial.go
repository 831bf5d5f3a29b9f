package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/network"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/tunnel"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Stream is either end of RelayService.Dial or RelayService.Accept, after the messages that open the connection.
type Stream interface {
	Send(*chordv1.RelayData) error
	Recv() (*chordv1.RelayData, error)
}

// Leg is an open stream that leads to a guest.
type Leg struct {
	Stream
	Close func() // ends the stream, and may be called repeatedly
}

// OnClose returns a Leg that also calls f, once, when it is closed.
func (l Leg) OnClose(f func()) Leg {
	return Leg{l.Stream, sync.OnceFunc(func() {
		l.Close()
		f()
	})}
}

// Conn returns the leg as a connection to the given guest.
func (l Leg) Conn(guest string) net.Conn {
	conn, carrier := tunnel.New(guest)
	go func() {
		defer l.Close()
		carrier.Run(tunnel.Relay(l))
	}()
	return &streamConn{conn, l.Close}
}

// streamConn ends its stream itself, because a tunnel that is blocked by flow control would not notice a Close.
type streamConn struct {
	net.Conn
	end func()
}

// Close implements net.Conn.
func (c *streamConn) Close() error {
	defer c.end()
	return c.Conn.Close()
}

// Referral is the error of a relay at which the guest is not registered. A server that is joining knows few relays, and
// must try the ones that it names.
type Referral struct {
	from   string
	Relays []string
}

func (r *Referral) Error() string { return r.from + ": the peer is not connected to this relay" }

type forClientKey struct{}

// ForClient marks a request that a server forwards for a client. The relay then counts it toward the limits of clients.
func ForClient(ctx context.Context) context.Context {
	return context.WithValue(ctx, forClientKey{}, true)
}

func isForClient(ctx context.Context) bool { return ctx.Value(forClientKey{}) != nil }

// Open asks the server at addr, to which conn leads, for a connection to a guest. ctx limits only the wait.
func Open(ctx context.Context, conn grpc.ClientConnInterface, addr, guest string) (Leg, error) {
	life, end := context.WithCancel(context.Background())
	stop := context.AfterFunc(ctx, end)
	stream, err := chordv1.NewRelayServiceClient(conn).Dial(life)
	var first *chordv1.RelayData
	if err == nil {
		_ = stream.Send(&chordv1.RelayData{Guest: guest, Bulk: link.IsBulk(ctx), ForClient: isForClient(ctx)}) // if it fails, Recv returns the reason
		first, err = stream.Recv()
	}
	if inTime := stop(); !inTime {
		return Leg{}, wire.Late(ctx, addr, false)
	}
	if err != nil {
		end()
		return Leg{}, wire.ErrorFromStatus(ctx, addr, err, false)
	}
	if others := first.GetRelays(); len(others) > 0 {
		end()
		return Leg{}, &Referral{addr, others[:min(len(others), AskedRelays)]}
	}
	return Leg{stream, end}, nil
}

// nextRelayAfter is how long an attempt may be pending before the next relay is asked too. A relay that has lost power
// does not respond, and neither does one at which the guest has left a dead registration.
const nextRelayAfter = 250 * time.Millisecond

// First calls open for one relay after another, and returns the first leg that opens. Its error wraps no other, because
// the error of a relay would seem to describe the guest.
func First(ctx context.Context, relays []string, open func(ctx context.Context, relay string) (Leg, error)) (Leg, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type attempt struct {
		leg Leg
		err error
	}
	ended, over := make(chan attempt), make(chan struct{})
	defer close(over)
	try := func(relay string) {
		leg, err := open(ctx, relay)
		select {
		case ended <- attempt{leg, err}:
		case <-over:
			if err == nil {
				leg.Close() // another attempt succeeded first
			}
		}
	}
	var failure error
	// Bound: each round starts or ends an attempt, or waits for one that ends with ctx.
	for tried, failed := 0, 0; failed < len(relays); {
		var next <-chan time.Time
		if tried < len(relays) {
			go try(relays[tried])
			tried++
			next = time.After(nextRelayAfter)
		}
		select {
		case a := <-ended:
			if a.err == nil {
				return a.leg, nil
			}
			failure = cmp.Or(failure, a.err)
			failed++
		case <-next:
		}
	}
	if failure == nil {
		return Leg{}, errors.New("the peer accepts no connections, and no relay is in reach")
	}
	return Leg{}, fmt.Errorf("no relay reaches the peer (%s)", failure.Error())
}

// maxGateways is the number of servers through which a client tries to reach a guest. Any server will do, so the others
// only stand in for one that is down.
const maxGateways = 3

// ClientDialer returns a client's dial function. It connects to a guest through one of the servers that gateways
// returns, the best first, and calls those servers with opts. It connects to any other address directly, or to the
// gateway that advertises it.
//
// Each connection to a guest has its own connection to the gateway. It thus counts toward the gateway's limit on
// clients, and ends when the gateway learns that the client's token is revoked.
func ClientDialer(gateways func() []string, opts ...grpc.DialOption) func(ctx context.Context, addr string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		reachable := slices.DeleteFunc(slices.Clone(gateways()), network.IsGuest)
		reachable = reachable[:min(len(reachable), maxGateways)]
		if !network.IsGuest(addr) {
			return link.ConnectAmong(ctx, addr, reachable, opts)
		}
		leg, err := First(ctx, reachable, func(ctx context.Context, gateway string) (Leg, error) {
			conn, err := link.NewConn(gateway, opts...)
			if err != nil {
				return Leg{}, err
			}
			hangUp := func() { _ = conn.Close() } // it fails only if the connection is closed already
			leg, err := Open(ctx, conn, gateway, addr)
			if err != nil {
				hangUp()
				return Leg{}, err
			}
			return leg.OnClose(hangUp), nil
		})
		if err != nil {
			return nil, err
		}
		return leg.Conn(addr), nil
	}
}
