package link

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/platform"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// A peer's advertised address need not work for everybody: its router may lack NAT loopback, or the address may be that of
// a VPN or of a private interface. A caller that has reached the peer at another address, an alias, falls back to that.
//
// Either address can lead to another machine, for example after a laptop has moved to another home. Each connection to a
// peer with an alias is therefore verified in the background. Until then, it is no worse than one after a stale DNS answer.
//
// Only peers have aliases. In other rings, an address in a caller's settings is often that of a load balancer, which can
// pass the verification and still connect the caller to another server.

// maxAliases limits the table, because the responding servers choose its keys.
const maxAliases = 256

// Aliases remembers where peers have responded. It is safe for concurrent use.
type Aliases struct {
	options []grpc.DialOption // for verifications

	mu           sync.Mutex
	byAdvertised map[string]*alias
}

type alias struct {
	addr      string
	inUse     bool // the latest connection has needed it
	preferred bool // the advertised address has last led to another server
}

// NewAliases returns an empty table. options must hold the caller's credentials.
func NewAliases(options []grpc.DialOption) *Aliases {
	return &Aliases{options: options, byAdvertised: map[string]*alias{}}
}

// Greeted learns from the response, which may be nil, to a Hello that was sent to addr.
func (a *Aliases) Greeted(addr string, hello *chordv1.HelloResponse) {
	if hello.GetPeerToPeer() {
		a.Learn(addr, hello.GetSelf().GetAddr())
	}
}

// Learn notes that the peer which has responded at addr advertises the given address.
func (a *Aliases) Learn(addr, advertised string) {
	addr = cmp.Or(a.InUse(addr), addr)
	if addr == advertised || network.IsGuest(addr) || network.IsGuest(advertised) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if known := a.byAdvertised[advertised]; known != nil {
		known.addr = addr
	} else if len(a.byAdvertised) < maxAliases {
		a.byAdvertised[advertised] = &alias{addr: addr}
	}
}

// InUse returns the alias that the latest connection to an advertised address has needed, or "".
func (a *Aliases) InUse(advertised string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if known := a.byAdvertised[advertised]; known != nil && known.inUse {
		return known.addr
	}
	return ""
}

// Connect is like the function Connect, but also tries the alias of addr. It reports a refusal only if both addresses
// refuse, because that counts as evidence that a server has stopped.
func (a *Aliases) Connect(ctx context.Context, addr string) (net.Conn, error) {
	a.mu.Lock()
	known := a.byAdvertised[addr]
	if known == nil {
		a.mu.Unlock()
		return connect(ctx, addr)
	}
	candidates := []string{addr, known.addr}
	if known.preferred {
		slices.Reverse(candidates)
	}
	a.mu.Unlock()
	conn, at, errs := connectFirst(ctx, candidates, connect)
	if conn == nil {
		return nil, errs[max(0, slices.IndexFunc(errs, func(err error) bool { return !errors.Is(err, platform.ECONNREFUSED) }))]
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	known.inUse = at != addr
	go a.verify(context.WithoutCancel(ctx), conn, at, addr, known)
	return conn, nil
}

// verify closes conn, which leads to at, if the server there does not advertise the intended address.
func (a *Aliases) verify(ctx context.Context, conn net.Conn, at, advertised string, known *alias) {
	hello, err := greetAt(ctx, at, a.options)
	wrong := err == nil && hello.GetSelf().GetAddr() != advertised || errors.As(err, new(*wire.WrongRingError)) || errors.Is(err, wire.ErrWrongCluster)
	a.mu.Lock()
	defer a.mu.Unlock()
	if at == advertised {
		known.preferred = wrong
	} else if wrong {
		delete(a.byAdvertised, advertised)
	}
	if wrong {
		Reset(conn)
	}
}

// greetAt sends a Hello on a connection of its own. ctx may name the caller; see network.WithCaller.
func greetAt(ctx context.Context, addr string, options []grpc.DialOption) (*chordv1.HelloResponse, error) {
	dial := func(attempt context.Context, addr string) (net.Conn, error) {
		return connect(network.WithCaller(attempt, network.Caller(ctx)), addr)
	}
	conn, err := NewConn(addr, append(slices.Clip(options), grpc.WithContextDialer(dial))...)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	limited, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	return Greeting(limited, addr, conn)
}

var errNoAlias = errors.New("not an alias")

// ConnectAmong is like Aliases.Connect for a caller that has greeted no server. If addr does not respond at once, it looks
// for an alias among the given servers.
func ConnectAmong(ctx context.Context, addr string, servers []string, options []grpc.DialOption) (net.Conn, error) {
	others := slices.DeleteFunc(slices.Clone(servers), func(at string) bool { return at == addr })
	conn, _, errs := connectFirst(ctx, append([]string{addr}, others...), func(ctx context.Context, at string) (net.Conn, error) {
		if at == addr {
			return connect(ctx, addr)
		}
		if hello, _ := greetAt(ctx, at, options); !hello.GetPeerToPeer() || hello.GetSelf().GetAddr() != addr {
			return nil, errNoAlias
		}
		return connect(ctx, at)
	})
	if conn == nil {
		return nil, errs[slices.IndexFunc(errs, func(err error) bool { return !errors.Is(err, errNoAlias) })]
	}
	return conn, nil
}
