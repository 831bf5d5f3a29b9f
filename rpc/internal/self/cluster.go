package self

import (
	"context"
	"fmt"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// clusterKey is the metadata key by which each RPC names its cluster. A stream names it once, when it is opened. Two
// clusters whose addresses were mixed up can therefore never merge or write into each other. The value never changes,
// so header compression reduces it to one byte per RPC.
//
// A server that has not joined a cluster yet omits the key. So does a client until a server has responded.
const clusterKey = "chord-cluster"

// Mark holds the cluster ID that a server or client attaches to its RPCs. The zero Mark attaches nothing. A Mark is
// safe for concurrent use.
type Mark struct {
	tag atomic.Pointer[tag] // nil until a cluster is set
}

// tag is a cluster ID and the metadata that carries it.
type tag struct {
	id node.ClusterID
	md metadata.MD
}

// newTag returns the tag for id, or nil if id is zero.
func newTag(id node.ClusterID) *tag {
	if id.IsZero() {
		return nil
	}
	return &tag{id: id, md: metadata.Pairs(clusterKey, id.String())}
}

// Set sets the cluster for all future RPCs.
func (m *Mark) Set(id node.ClusterID) { m.tag.Store(newTag(id)) }

// SetFirst is like Set, but does nothing if a cluster is already set.
func (m *Mark) SetFirst(id node.ClusterID) { m.tag.CompareAndSwap(nil, newTag(id)) }

// Cluster returns the cluster ID, or false if none is set.
func (m *Mark) Cluster() (node.ClusterID, bool) {
	if t := m.tag.Load(); t != nil {
		return t.id, true
	}
	return node.ClusterID{}, false
}

// Carried returns the metadata that names the cluster, or nil if none is set.
func (m *Mark) Carried() metadata.MD {
	if t := m.tag.Load(); t != nil {
		return t.md
	}
	return nil
}

// attach adds metadata, which may be nil, to the outgoing metadata of ctx.
func attach(ctx context.Context, carried metadata.MD) context.Context {
	if carried == nil {
		return ctx
	}
	if md, ok := metadata.FromOutgoingContext(ctx); ok {
		carried = metadata.Join(md, carried)
	}
	return metadata.NewOutgoingContext(ctx, carried)
}

// DialOptions returns interceptors that attach the current cluster ID to every RPC on a connection.
func (m *Mark) DialOptions() []grpc.DialOption {
	return carry(func(string) metadata.MD { return m.Carried() })
}

// carry returns interceptors that attach metadata to every RPC on a connection.
func carry(carried func(method string) metadata.MD) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(
			ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoker grpc.UnaryInvoker, opts ...grpc.CallOption,
		) error {
			return invoker(attach(ctx, carried(method)), method, req, reply, conn, opts...)
		}),
		grpc.WithChainStreamInterceptor(func(
			ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, streamer grpc.Streamer, opts ...grpc.CallOption,
		) (grpc.ClientStream, error) {
			return streamer(attach(ctx, carried(method)), desc, conn, method, opts...)
		}),
	}
}

// Admit refuses an incoming RPC that names a different cluster than the server's.
func Admit(ctx context.Context, l *Local) error {
	md, _ := metadata.FromIncomingContext(ctx)
	marks := md[clusterKey]
	if len(marks) == 0 {
		return nil
	}
	theirs, err := ParseClusterID(withoutFence(marks[0]))
	if err != nil {
		return fmt.Errorf("%w: %w", wire.ErrWrongCluster, err)
	}
	return sameCluster(l, theirs)
}

// NamesCluster reports whether an incoming RPC names a cluster, as those of servers and of the Go client do.
func NamesCluster(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, clusterKey)) > 0
}

// sameCluster returns an error if theirs is not the server's cluster. A server that has no cluster yet accepts any.
func sameCluster(l *Local, theirs node.ClusterID) error {
	if ours, ok := l.Cluster(); ok && ours != theirs {
		return fmt.Errorf("%w: %s belongs to cluster %v, but the caller belongs to %v", wire.ErrWrongCluster, l.Addr, ours, theirs)
	}
	return nil
}
