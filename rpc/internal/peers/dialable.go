package peers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/lateness"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// callBackTime limits an attempt to connect to a caller. It allows for one lost SYN on a slow link.
const callBackTime = 3 * time.Second

// AskCallBack implements contract.RPCPeers.
func (p fullPeers) AskCallBack(ctx context.Context, addr string) (contract.CallBack, error) {
	signal := self.LatenessOf(p.local)
	wait := lateness.Begin(signal, addr, 3*callBackTime)
	ctx, cancel := context.WithTimeout(ctx, wait.Timeout)
	defer cancel()
	request := self.HelloRequest(p.local)
	request.CallBack, request.Self.Addr = true, p.directAddr()
	m, err := p.helloDirectly(p.withGrace(ctx), addr, request, p.connect)
	if err != nil {
		return contract.CallBack{}, err
	}
	outcome := m.GetCallBack()
	if outcome == nil {
		return contract.CallBack{}, fmt.Errorf("%s runs an earlier release: %w", addr, errors.ErrUnsupported)
	}
	if bytes.Equal(m.GetSelf().GetId(), p.local.Identity.Process[:]) {
		return contract.CallBack{}, fmt.Errorf("%s leads to this server itself", addr)
	}
	if outcome.GetError() != "" && (signal.Widespread() || !wait.Conclusive(0)) { // the peer could not know of that load
		return contract.CallBack{}, wire.ErrOverloaded
	}
	h, err := wire.HelloFromProto(addr, m)
	p.aliases.Greeted(addr, m)
	return contract.CallBack{
		Failure: wire.Clip(outcome.GetError()), Source: wire.Clip(outcome.GetSource()), Alias: wire.Clip(outcome.GetAlias()),
		Addr: h.Addr, Nodes: h.Nodes, PeerToPeer: h.PeerToPeer, KnowsGuests: h.KnowsGuests,
	}, err
}

// Refuses implements contract.RPCPeers.
func (p fullPeers) Refuses(ctx context.Context, addr string) bool {
	conn, err := p.aliases.Connect(network.WithCaller(ctx, p.directAddr()), addr)
	if err == nil {
		_ = conn.Close() // nothing was written
	}
	return errors.Is(err, platform.ECONNREFUSED)
}

// Alias implements self.Links.
func (rs *routes) Alias(addr string) string { return rs.peers.aliases.InUse(addr) }

// CallBack implements self.Links. If the kernel has accepted the connection, a response that fails to arrive while either
// server runs late says nothing about the network. The error is then wire.ErrOverloaded.
func (rs *routes) CallBack(ctx context.Context, addr string, id [16]byte) error {
	ctx, cancel := context.WithTimeout(ctx, callBackTime+rs.Grace(addr))
	defer cancel()
	var accepted atomic.Bool
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := rs.peers.connect(ctx, addr)
		accepted.Store(err == nil)
		return conn, err
	}
	began := time.Now()
	m, err := rs.peers.helloDirectly(ctx, addr, self.HelloRequest(rs.peers.local), dial)
	late := rs.Grace(addr) >= lateness.MinWarning || len(metadata.ValueFromIncomingContext(ctx, self.LateKey)) > 0
	switch {
	case err != nil && late && accepted.Load() && time.Since(began) > callBackTime/2:
		return wire.ErrOverloaded
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("no response within %v", callBackTime)
	case err == nil && !bytes.Equal(m.GetSelf().GetId(), id[:]):
		return errors.New("another server responds at that address")
	}
	return err
}

// helloDirectly sends a Hello on a new connection, whatever the route to addr.
func (p *Peers) helloDirectly(ctx context.Context, addr string, request *chordv1.HelloRequest, dial dialFunc) (*chordv1.HelloResponse, error) {
	conn, err := p.newLink(addr, dial)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return link.Invoke(ctx, addr, chordv1.NewRingServiceClient(conn).Hello, request)
}
