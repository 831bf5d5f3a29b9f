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

// clusterKey is the metadata in which a process names its cluster with every call (a stream: when it is opened), so
// that two clusters whose addresses were mixed up can never merge, nor write into one another. It never changes, so
// header compression makes it cost one byte a call. A process that belongs to no cluster yet sends none; a client names
// the cluster that it has entered to those of whom it has heard there.
const clusterKey = "chord-cluster"

// Mark is the cluster to which calls belong that a process or client makes; the zero Mark is that of none. It is safe
// for concurrent use.
type Mark struct {
	tag atomic.Pointer[tag] // nil: none yet
}

// tag is a cluster id and the metadata that carries it.
type tag struct {
	id node.ClusterID
	md metadata.MD
}

// newTag returns nil if id stands for none.
func newTag(id node.ClusterID) *tag {
	if id.IsZero() {
		return nil
	}
	return &tag{id: id, md: metadata.Pairs(clusterKey, id.String())}
}

// Set has calls belong to a cluster from now on.
func (m *Mark) Set(id node.ClusterID) { m.tag.Store(newTag(id)) }

// SetFirst is Set, unless calls belong to a cluster already.
func (m *Mark) SetFirst(id node.ClusterID) { m.tag.CompareAndSwap(nil, newTag(id)) }

// Cluster returns the cluster; false if there is none yet.
func (m *Mark) Cluster() (node.ClusterID, bool) {
	if t := m.tag.Load(); t != nil {
		return t.id, true
	}
	return node.ClusterID{}, false
}

// Carried is what a call or stream carries for that.
func (m *Mark) Carried() metadata.MD {
	if t := m.tag.Load(); t != nil {
		return t.md
	}
	return nil
}

// on adds the cluster's id, if there is one yet, to what an outgoing call carries.
func (m *Mark) attach(ctx context.Context) context.Context {
	carried := m.Carried()
	if carried == nil {
		return ctx
	}
	if md, ok := metadata.FromOutgoingContext(ctx); ok {
		carried = metadata.Join(md, carried)
	}
	return metadata.NewOutgoingContext(ctx, carried)
}

// DialOptions have every call on a connection carry the id of the cluster that there is at that time.
func (m *Mark) DialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(
			ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoker grpc.UnaryInvoker, opts ...grpc.CallOption,
		) error {
			return invoker(m.attach(ctx), method, req, reply, conn, opts...)
		}),
		grpc.WithChainStreamInterceptor(func(
			ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, streamer grpc.Streamer, opts ...grpc.CallOption,
		) (grpc.ClientStream, error) {
			return streamer(m.attach(ctx), desc, conn, method, opts...)
		}),
	}
}

// Admit refuses a call to a process that comes from another cluster.
func Admit(ctx context.Context, l *Local) error {
	md, _ := metadata.FromIncomingContext(ctx)
	marks := md[clusterKey]
	if len(marks) == 0 {
		return nil
	}
	theirs, err := ParseClusterID(marks[0])
	if err != nil {
		return fmt.Errorf("%w: %w", wire.ErrWrongCluster, err)
	}
	return sameCluster(l, theirs)
}

// sameCluster refuses a process of another cluster. One that belongs to none yet may meet anyone.
func sameCluster(l *Local, theirs node.ClusterID) error {
	if ours, ok := l.Cluster(); ok && ours != theirs {
		return fmt.Errorf("%w: %s belongs to cluster %v, but the caller belongs to %v", wire.ErrWrongCluster, l.Addr, ours, theirs)
	}
	return nil
}
