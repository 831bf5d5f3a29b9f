package rpc

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/client"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/metrics"
	"github.com/chordkv/chord/rpc/internal/peers"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/server"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// This file exports the parts of the internal packages that form the public API.

// Hello is a server's description of itself: its identity, cluster, protocol version and limits.
type Hello = node.Hello

// ClusterID identifies a ring. It is chosen when the ring is created, and every server that joins stores it.
type ClusterID = node.ClusterID

// Candidate is a server that is waiting to bootstrap a ring.
type Candidate = node.Candidate

// RingExistsError is an ErrRingExists that names the ring to join instead.
type RingExistsError = node.RingExistsError

// Local describes a server to other servers and to clients. The server's Peers and Server share it, and its exported
// fields must not change once either exists.
type Local = self.Local

// Metrics is a prometheus.Collector of RPC and traffic metrics. A server's Server and Peers share one Metrics. A nil
// *Metrics counts nothing.
type Metrics = metrics.Metrics

// RemoteError is an error returned by another server. It wraps the same sentinel errors as the original.
type RemoteError = wire.RemoteError

// Wire round-trips the arguments and results of node.Peers through their protobuf messages, with the same conversions
// and validation as Peers and Server. It is meant for a simulator that has no connections.
//
// Each method returns the values as the receiver would see them, and the encoded size in bytes. The size excludes gRPC
// and HTTP/2 framing, which adds a few bytes on an open connection. A call that Peers would batch counts as a batch of
// one. A Neighbors response is always counted in full, although a real server omits an unchanged one.
//
// The zero Wire is ready to use and safe for concurrent use.
type Wire = wire.Wire

// Client is a client of a ring. It connects to any server, learns from the responses which server owns which key range,
// and then sends operations directly to the owners. It keeps working if the servers in its configuration fail. A Client
// is safe for concurrent use, and concurrent operations share one stream per server. Its methods return errors of type
// *OpError.
type Client = client.Client

// ClientConfig configures a Client. Start from DefaultClientConfig.
type ClientConfig = client.ClientConfig

// ErrRetryBudget means that an operation was not retried because too many of the client's operations were failing.
var ErrRetryBudget = client.ErrRetryBudget

// Here connects a Client to a server in the same program. The client passes operations directly to that server, and
// RPCs to its address travel through memory. While that server is not ready, the client uses others.
type Here = client.Here

// Hop is one RPC of a lookup, as the client observed it.
type Hop = client.Hop

// Member is a virtual node found by Client.Ring.
type Member = client.Member

// OpError is the error type of Client operations. It wraps the error of the last attempt. errors.Is(err,
// node.ErrUnknown) is true exactly when Outcome is OutcomeUnknown.
type OpError = client.OpError

// Outcome is what is known about the effect of a failed write.
type Outcome = client.Outcome

// Pair is a key and its value.
type Pair = client.Pair

// PrefixOptions configures Client.WatchPrefix. A zero field selects the default.
type PrefixOptions = client.PrefixOptions

// ScanOptions configures Client.Scan. A zero field selects the default.
type ScanOptions = client.ScanOptions

// Trace is the result of a lookup and the path that it took.
type Trace = client.Trace

// Peers sends a server's RPCs to other servers. It connects to an address on first use and closes idle connections.
// Ring maintenance uses unary RPCs; calls on records and client operations are batched. Peers is safe for concurrent
// use.
type Peers = peers.Peers

// PeersOption configures NewPeers.
type PeersOption = peers.PeersOption

// The outcomes of a failed operation. A failed read is always NotApplied.
const (
	NotApplied     = client.NotApplied     // the operation changed nothing on any server
	OutcomeUnknown = client.OutcomeUnknown // the write may take effect, now or later; a retry with the same request ID is safe
)

// AdminOptions supplies the parts of AdminService that depend on the program that hosts the Server. Every function may
// be nil if the program does not support the feature.
type AdminOptions = server.AdminOptions

// Observer handles ObserveService requests. It must not block.
type Observer = server.Observer

// Processor is the part of a node.Process that a Server uses. See node.Process for the methods.
type Processor = server.Processor

// Server handles RPCs from other servers, clients and operators. It always serves RingService, ReplicaService,
// KVService, gRPC health and reflection, and ServerOptions enables the other services. Until it has a Processor, it
// fails every ring, replica and key RPC except Hello with node.ErrNotReady. It fails operations that need forwarding in
// the same way until that Processor is ready.
type Server = server.Server

// Listener receives self-check notes from another server. It must not block.
type Listener = server.Listener

// ServerOptions configures a Server. The zero value is valid.
type ServerOptions = server.ServerOptions

var (
	// ErrRingExists means that a server contacted during bootstrap already belongs to a ring. Join that ring instead.
	ErrRingExists = node.ErrRingExists
	// ErrNotSent marks a failed RPC that definitely did not reach the peer. It is safe to retry on any server.
	ErrNotSent = wire.ErrNotSent
	// ErrWrongCluster means that the server belongs to a different cluster. Nothing was applied. The address is
	// misconfigured, so retrying does not help.
	ErrWrongCluster = wire.ErrWrongCluster
	// ErrWrongProcess means that an admin RPC reached a server other than the one named with ForProcess. Nothing was done.
	// Check which server has the address before trying again.
	ErrWrongProcess = wire.ErrWrongProcess
	// ErrRestored ends a prefix watch when the ring has been restored from a backup. Keys that were reported may be gone
	// or have older values, so discard them and start a new watch.
	ErrRestored = wire.ErrRestored
	// ErrClosed means that the Peers or Client was closed before or during the call.
	ErrClosed = wire.ErrClosed
)

// MaybeApplied reports whether a call that returned err may still have taken effect. If not, the call is safe to retry
// on any server. If so, a write is safe to retry only with the same request ID.
func MaybeApplied(err error) bool { return wire.MaybeApplied(err) }

// Answered returns the error that the server at addr itself returned for a gRPC call that failed with err. It returns
// nil if err came from the transport or a proxy, in which case the call may not have reached the server.
func Answered(addr string, err error) *RemoteError { return wire.Answered(addr, err) }

// ParseClusterID parses the output of ClusterID.String.
func ParseClusterID(s string) (ClusterID, error) { return self.ParseClusterID(s) }

// NewMetrics returns a new set of metrics. Register it once.
func NewMetrics() *Metrics { return metrics.NewMetrics() }

// NewConn returns a gRPC connection to addr, which may be any host:port. It connects on first use. Every connection
// attempt resolves the host name again and tries all its addresses, so the connection follows a server that has moved.
// Unless opts say otherwise, it uses plaintext and ignores proxy settings.
func NewConn(addr string, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	return link.NewConn(addr, opts...)
}

// WithPass returns the NewConn options for connecting to an encrypted ring. A nil pass selects plaintext.
func WithPass(p *access.Pass) []grpc.DialOption { return link.WithPass(p) }

// Enter uses a join token to fetch the ring's secrets from the server at addr (HOST:PORT). The first secret is the
// active one. Enter also returns the name of the ring.
func Enter(ctx context.Context, addr string, token access.Token) (secrets []access.Secret, ring string, err error) {
	return link.Enter(ctx, addr, token)
}

// Greet sends a Hello to the server at addr with the given credentials and returns the error, if any. An error that
// wraps access.ErrStranger means that the server does not belong to the ring of the credentials.
func Greet(ctx context.Context, addr string, pass *access.Pass) error {
	return link.Greet(ctx, addr, pass)
}

// SpeaksPlaintext reports whether the server at addr responds without TLS. It sends no credentials or data.
func SpeaksPlaintext(ctx context.Context, addr string) bool { return link.SpeaksPlaintext(ctx, addr) }

// DefaultClientConfig returns the default configuration for a client of the given servers.
func DefaultClientConfig(servers ...string) ClientConfig {
	return client.DefaultClientConfig(servers...)
}

// DoAll is like Client.DoAll, but executes each operation by calling the given function. Operations on unavailable keys
// are deferred until the end, so that they do not hold up the others.
func DoAll(ctx context.Context, do func(context.Context, node.Op) (node.Result, error), ops []node.Op) []node.Answer {
	return client.DoAll(ctx, do, ops)
}

// NewClient returns a client that connects on first use. It returns an error if cfg.Validate does.
func NewClient(cfg ClientConfig) (*Client, error) {
	return client.NewClient(cfg)
}

// Assemble waits until the expected number of servers have found each other to bootstrap a new ring; see
// node.Assembly.Gather. Every server must call it with the same expected number, and must be reachable from the others
// through the seed addresses, directly or indirectly. Each server gets the same cluster ID and the same members, to
// pass to node.Process.Bootstrap.
//
// The Server must already be serving, because the other servers call it. If progress is not nil, it is called whenever
// the number of known servers changes.
func Assemble(
	ctx context.Context, local *Local, calls *Peers, seeds func(context.Context) []string, expect int, progress func(known int),
) (members []ring.Ref, cluster ClusterID, err error) {
	return peers.Assemble(ctx, local, calls, seeds, expect, progress)
}

// NewPeers returns a Peers with no connections yet. The caller must close it.
func NewPeers(local *Local, opts ...PeersOption) *Peers {
	return peers.NewPeers(local, opts...)
}

// WithConnectionLost sets a function to call when a connection to another server breaks. A connection that is closed
// for being idle does not count. The function must not block.
func WithConnectionLost(lost func(addr string)) PeersOption {
	return peers.WithConnectionLost(lost)
}

// WithIdleTimeout sets how long an unused connection stays open. The default is one minute.
func WithIdleTimeout(d time.Duration) PeersOption {
	return peers.WithIdleTimeout(d)
}

// WithPeerAccess connects to the servers of an encrypted ring with the given certificates.
func WithPeerAccess(c *access.Certificates) PeersOption {
	return peers.WithPeerAccess(c)
}

// WithPeerCredentials sets the transport credentials of outgoing connections. The default is plaintext.
func WithPeerCredentials(creds credentials.TransportCredentials) PeersOption {
	return peers.WithPeerCredentials(creds)
}

// WithPeerMetrics counts the traffic of outgoing connections in m.
func WithPeerMetrics(m *Metrics) PeersOption {
	return peers.WithPeerMetrics(m)
}

// ForProcess returns a context that restricts AdminService RPCs to the server with the given ID, as reported in its
// StatusResponse and Hello. Any other server refuses them with ErrWrongProcess. Older versions ignore the restriction,
// so also compare the ID in StatusResponse before changing anything.
func ForProcess(ctx context.Context, process []byte) context.Context {
	return server.ForProcess(ctx, process)
}

// NewServer returns a Server for proc. proc may be nil and set later with SetProcess.
func NewServer(local *Local, proc Processor, opts ServerOptions) *Server {
	return server.NewServer(local, proc, opts)
}

// Allow returns an error wrapping access.ErrDenied unless the grant permits the operation. Code that executes
// operations for a client must call Allow before it reads anything, so that a refusal does not reveal whether a key
// exists.
func Allow(by *access.Grant, op *node.Op) error {
	return gate.Allow(by, op)
}
