package link

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Hosted knows the nodes of a process of an encrypted ring, whose ids follow from that in its certificate. So a process
// speaks for its own nodes only, and a call does not go to whoever has the address of a node now. It is the AuthInfo of
// connections to processes.
type Hosted struct {
	Process access.ProcessID

	mu    sync.Mutex
	nodes map[ring.ID]struct{} // the first ones, as many as were needed so far
}

// AuthType implements credentials.AuthInfo.
func (*Hosted) AuthType() string { return "tls" }

// Has reports whether the process hosts a node.
func (h *Hosted) Has(id ring.ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.nodes == nil {
		h.nodes = make(map[ring.ID]struct{})
	}
	for {
		if _, known := h.nodes[id]; known || len(h.nodes) == wire.MaxVNodes {
			return known
		}
		h.nodes[node.Identity{Process: h.Process}.Node(len(h.nodes))] = struct{}{}
	}
}

// Is returns an access.ErrDenied unless it is the process that it says that it is.
func (h *Hosted) Is(said node.Identity) error {
	if certified := (node.Identity{Process: h.Process}); certified.Process != said.Process {
		return &access.Refusal{Text: fmt.Sprintf("the certificate belongs to server %v, but the caller claims to be %v", certified, said), Err: access.ErrDenied}
	}
	return nil
}

// ProcessOptions are those of the connections that a process makes to others of an encrypted ring.
func ProcessOptions(c *access.Certificates) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithTransportCredentials(peerCreds{credentials.NewTLS(c.Peer("h2"))}), grpc.WithPerRPCCredentials(destinationCheck{}),
	}
}

// peerCreds connects a process to others.
type peerCreds struct {
	credentials.TransportCredentials
}

// ClientHandshake implements credentials.TransportCredentials.
func (c peerCreds) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}
	state := info.(credentials.TLSInfo).State
	process, ok := access.ProcessOf(&state)
	if !ok {
		_ = conn.Close()
		return nil, nil, errors.New("the peer's TLS certificate does not identify it as a server of this ring")
	}
	return alertedConn{conn}, &Hosted{Process: process}, nil
}

// alertedConn says why the other side has closed a connection. It looks at the caller's certificate when the caller has
// begun to write.
type alertedConn struct{ net.Conn }

// Write implements net.Conn.
func (c alertedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		_ = c.SetReadDeadline(time.Now().Add(time.Second))
		if _, alert := c.Read(make([]byte, 1)); alert != nil && strings.HasPrefix(alert.Error(), "remote error: ") {
			err = alert
		}
	}
	return n, err
}

// Clone implements credentials.TransportCredentials.
func (c peerCreds) Clone() credentials.TransportCredentials {
	return peerCreds{c.TransportCredentials.Clone()}
}

// destination is the node that a call is meant for. It is in the context of the call.
type destination struct {
	node        ring.ID
	misdirected bool // somebody else is at its address
}

type destinationKey struct{}

// destinationCheck holds back calls that would reach another process than that of their node. gRPC asks it for
// credentials when a call has a connection, and nothing of it was sent.
type destinationCheck struct{}

var errElsewhere = errors.New("a different server now has this address")

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (destinationCheck) GetRequestMetadata(ctx context.Context, _ ...string) (map[string]string, error) {
	to, _ := ctx.Value(destinationKey{}).(*destination)
	call, _ := credentials.RequestInfoFromContext(ctx)
	if server, ok := call.AuthInfo.(*Hosted); ok && to != nil && !server.Has(to.node) {
		to.misdirected = true
		return nil, errElsewhere
	}
	return nil, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (destinationCheck) RequireTransportSecurity() bool { return true }

// InvokeOn is invoke for a node, or for whoever is at its address if it has no id: if that is another process than the
// node's, the call is not sent.
func InvokeOn[Q, A any](
	ctx context.Context, to ring.Ref, method func(context.Context, Q, ...grpc.CallOption) (A, error), request Q,
) (answer A, err error) {
	dest := destination{node: to.ID}
	if !to.ID.IsZero() {
		ctx = context.WithValue(ctx, destinationKey{}, &dest)
	}
	answer, err = Invoke(ctx, to.Addr, method, request)
	if dest.misdirected {
		err = misdirectedError(to.Addr)
	}
	return answer, err
}

// misdirectedError is that of a call that was held back.
func misdirectedError(addr string) error {
	return fmt.Errorf("%s: %w: %w: %w", addr, wire.ErrNotSent, node.ErrNoNode, errElsewhere)
}

// streamTo is where a stream goes; its process stays the same.
type streamTo struct{ server *Hosted }

func newStreamTo(ctx context.Context) streamTo {
	if p, ok := peer.FromContext(ctx); ok {
		server, _ := p.AuthInfo.(*Hosted)
		return streamTo{server}
	}
	return streamTo{}
}

// reaches reports whether a node is there. Zero stands for whoever is.
func (s streamTo) reaches(id ring.ID) bool { return s.server == nil || id.IsZero() || s.server.Has(id) }
