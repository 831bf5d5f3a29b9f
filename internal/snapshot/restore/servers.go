package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

const (
	callTimeout = 10 * time.Second
	loadTimeout = time.Minute
	// patience is how long a step is retried after its first failure. It covers a failover.
	patience = 30 * time.Second
)

// servers holds a connection to each server that has been called.
type servers struct {
	dial  []grpc.DialOption
	mu    sync.Mutex
	conns map[string]*grpc.ClientConn
}

func (s *servers) conn(addr string) (*grpc.ClientConn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if conn := s.conns[addr]; conn != nil {
		return conn, nil
	}
	conn, err := rpc.NewConn(addr, s.dial...)
	if err != nil {
		return nil, err
	}
	if s.conns == nil {
		s.conns = make(map[string]*grpc.ClientConn)
	}
	s.conns[addr] = conn
	return conn, nil
}

func (s *servers) close() {
	for _, conn := range s.conns {
		conn.Close()
	}
}

// stub has the RPCs of a restore.
type stub struct {
	chordv1.RestoreServiceClient
	chordv1.RestoreAuditServiceClient
}

// call makes one RPC, and converts its error.
func call[Q, A any](
	ctx context.Context, s *servers, addr string, timeout time.Duration,
	method func(stub, context.Context, Q, ...grpc.CallOption) (A, error), request Q,
) (response A, err error) {
	conn, err := s.conn(addr)
	if err != nil {
		return response, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err = method(stub{chordv1.NewRestoreServiceClient(conn), chordv1.NewRestoreAuditServiceClient(conn)}, ctx, request)
	if err == nil {
		return response, nil
	}
	if answered := rpc.Answered(addr, err); answered != nil {
		return response, answered
	}
	switch status.Code(err) {
	case codes.Unimplemented:
		return response, errlike.New(errors.ErrUnsupported, "%s runs an older build, which cannot restore a snapshot", addr)
	case codes.ResourceExhausted:
		return response, errlike.New(node.ErrInvalid, "a record is too large for %s; restart the servers with a higher --max-value-bytes", addr)
	}
	conn.ResetConnectBackoff() // retry has its own, shorter pauses
	return response, fmt.Errorf("%s: %w: %s", addr, node.ErrUnreachable, status.Convert(err).Message())
}

// callOwner is like call, but follows the redirects of a server that is not the owner.
func callOwner[Q, A any](
	ctx context.Context, s *servers, addr string, method func(stub, context.Context, Q, ...grpc.CallOption) (A, error), request Q,
) (response A, err error) {
	for range 1 + maxRedirects {
		response, err = call(ctx, s, addr, loadTimeout, method, request)
		var redirect *node.NotOwnerError
		if !errors.As(err, &redirect) || redirect.Hint.IsZero() {
			break
		}
		addr = redirect.Hint.Addr
	}
	return response, err
}

// onAll calls f for each server of the ring, and starts over after a failure. The ring soon stops listing a server that
// is down. The order is fixed, so the first server decides between two concurrent restores.
func (s *session) onAll(ctx context.Context, f func(addr string) error) error {
	return retry(ctx, func() error {
		addrs, err := s.members(ctx)
		if err != nil {
			return err
		}
		for _, addr := range addrs {
			if err := f(addr); err != nil {
				return err
			}
		}
		return nil
	})
}

// members returns the sorted addresses of the ring's servers, provided that all of them respond.
func (s *session) members(ctx context.Context) (addrs []string, _ error) {
	members, err := s.Client.Ring(ctx, nil)
	if err != nil {
		return nil, err
	}
	for _, m := range members {
		if m.Err != nil { // from this machine, the address may even lead to another ring
			return nil, m.Err
		}
		addrs = append(addrs, m.Node.Addr)
	}
	slices.Sort(addrs)
	return slices.Compact(addrs), nil
}

// permanent lists the errors that waiting does not cure.
var permanent = []error{node.ErrInvalid, node.ErrStoreFull, access.ErrDenied, access.ErrLogin, errors.ErrUnsupported}

// retry calls f until it succeeds, fails permanently, or has exhausted its patience.
func retry(ctx context.Context, f func() error) error {
	err := f()
	deadline := time.Now().Add(patience)
	for pause := 20 * time.Millisecond; err != nil && time.Now().Before(deadline); pause = min(2*pause, time.Second) {
		if slices.ContainsFunc(permanent, func(target error) bool { return errors.Is(err, target) }) {
			break
		}
		if err := pace.Sleep(ctx, pause); err != nil {
			return err
		}
		err = f()
	}
	return err
}
