package peers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/contract"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// callBackTime limits an attempt to connect to a caller. It allows for one lost SYN on a slow link.
const callBackTime = 3 * time.Second

// AskCallBack implements contract.RPCPeers.
func (p fullPeers) AskCallBack(ctx context.Context, addr string) (contract.CallBack, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*callBackTime)
	defer cancel()
	request := self.HelloRequest(p.local)
	request.CallBack, request.Self.Addr = true, p.directAddr()
	m, err := p.helloDirectly(ctx, addr, request)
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
	return contract.CallBack{
		Failure: wire.Clip(outcome.GetError()), Source: wire.Clip(outcome.GetSource()), PeerToPeer: m.GetPeerToPeer(), KnowsGuests: m.GetKnowsGuests(),
	}, nil
}

// CallBack implements self.Links.
func (rs *routes) CallBack(ctx context.Context, addr string, id [16]byte) error {
	ctx, cancel := context.WithTimeout(ctx, callBackTime)
	defer cancel()
	m, err := rs.peers.helloDirectly(ctx, addr, self.HelloRequest(rs.peers.local))
	switch {
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("no response within %v", callBackTime)
	case err == nil && !bytes.Equal(m.GetSelf().GetId(), id[:]):
		return errors.New("another server responds at that address")
	}
	return err
}

// helloDirectly sends a Hello on a new connection, whatever the route to addr.
func (p *Peers) helloDirectly(ctx context.Context, addr string, request *chordv1.HelloRequest) (*chordv1.HelloResponse, error) {
	conn, err := p.newAnonymousConn(addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return link.Invoke(ctx, addr, chordv1.NewRingServiceClient(conn).Hello, request)
}
