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

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Hosted identifies a server of an encrypted ring by its certificate. It is the AuthInfo of connections between
// servers.
//
// The IDs of a server's virtual nodes are derived from the server ID in the certificate. A server can therefore act
// only for its own virtual nodes, and a call is never sent to a different server that has taken over an address.
type Hosted struct {
	Process access.ProcessID

	mu    sync.Mutex
	nodes map[ring.ID]struct{} // the IDs derived so far; Has derives more on demand
}

// AuthType implements credentials.AuthInfo.
func (*Hosted) AuthType() string { return "tls" }

// Has reports whether id is the ID of one of the server's virtual nodes.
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

// Is returns an error that wraps access.ErrDenied if the claimed identity differs from the one in the certificate.
func (h *Hosted) Is(said node.Identity) error {
	if certified := (node.Identity{Process: h.Process}); certified.Process != said.Process {
		return &access.Refusal{Text: fmt.Sprintf("the certificate belongs to server %v, but the caller claims to be %v", certified, said), Err: access.ErrDenied}
	}
	return nil
}

// ProcessOptions returns the dial options with which a server connects to the other servers of an encrypted ring.
func ProcessOptions(c *access.Certificates) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithTransportCredentials(peerCreds{credentials.NewTLS(c.Peer("h2"))}), grpc.WithPerRPCCredentials(destinationCheck{}),
	}
}

// peerCreds are the TLS credentials with which a server connects to other servers.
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

// alertedConn reports the peer's TLS alert when a write fails. In TLS 1.3, the server verifies the caller's certificate
// after the caller has finished its handshake, so a rejection would otherwise appear as a broken connection.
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

// destination is the virtual node to which an RPC is addressed. It is stored in the RPC's context.
type destination struct {
	node        ring.ID
	misdirected bool // a different server has the node's address, so the RPC was not sent
}

type destinationKey struct{}

// destinationCheck blocks an RPC that would reach a server that does not host its destination. It implements
// PerRPCCredentials because gRPC consults those at the right moment: after it has chosen a connection, and before it
// sends anything.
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

// InvokeOn is like Invoke for a virtual node. In an encrypted ring, the RPC is not sent if the server at the node's
// address does not host the node. If the ID is zero, any server at the address is accepted.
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

// misdirectedError returns the error for a call that was not sent because the server does not host its destination.
func misdirectedError(addr string) error {
	return fmt.Errorf("%s: %w: %w: %w", addr, wire.ErrNotSent, node.ErrNoNode, errElsewhere)
}

// accepts reports whether a call for a virtual node may be sent to the server. The zero ID matches any server.
func (h *Hosted) accepts(id ring.ID) bool { return id.IsZero() || h.Has(id) }
