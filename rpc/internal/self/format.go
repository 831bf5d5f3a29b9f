package self

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// This file keeps old servers, which cannot read data format 8, out of a ring that may use that format. It blocks both
// directions, because an old server could win an election as a caller, and vote or store records as a callee.

const (
	// stepKey is the metadata key for the calling server's dataformat.Step. Old servers and clients omit it.
	stepKey = "chord-format-step"
	// fenceSuffix follows the cluster ID in the RPCs of a server that refuses old servers. An old server cannot parse such
	// an ID, so it rejects the RPC.
	fenceSuffix = "/data-format-8"
)

func (l *Local) step() dataformat.Step {
	if l.Format == nil {
		return 0
	}
	return l.Format.Step()
}

// Carried returns the metadata of an RPC to another server. The method is empty for a frames stream.
func Carried(l *Local, method string) metadata.MD {
	step := l.step()
	md := metadata.Pairs(stepKey, strconv.FormatUint(uint64(step), 10))
	if id, ok := l.Cluster(); ok {
		mark := id.String()
		if step.Fenced() && method != chordv1.RingService_Hello_FullMethodName { // a Hello tells an old server from a foreign one
			mark += fenceSuffix
		}
		md.Set(clusterKey, mark)
	}
	return md
}

// DialOptions returns interceptors that attach the result of Carried to every RPC on a connection, and that
// exchange the state of a restore.
func DialOptions(l *Local) []grpc.DialOption {
	options := carry(func(method string) metadata.MD { return Carried(l, method) })
	return append(options, grpc.WithChainUnaryInterceptor(l.exchangeRestore))
}

// CallerIsOld reports whether the server that has sent an RPC is old.
func CallerIsOld(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, stepKey)) == 0
}

// AdmitOld returns the error for an RPC of an old server, or nil if the ring admits old servers. The error makes a
// starting server exit if this server is one of its seeds.
func AdmitOld(l *Local) error {
	if !l.step().Fenced() {
		return nil
	}
	return errlike.New(wire.ErrWrongCluster, `%s refuses this server, because the ring uses data format %d, which this server's build cannot read. `+
		`Start this server with the newer build. To downgrade the ring, first run "chord data-format %d" while all servers run the newer build`,
		l.Addr, dataformat.Current, dataformat.Previous)
}

// AdmitServer checks the data format of the server that has sent an RPC, and adopts its step. Admit must have accepted
// the RPC.
func AdmitServer(ctx context.Context, l *Local, method string) error {
	sent := metadata.ValueFromIncomingContext(ctx, stepKey)
	if len(sent) == 0 {
		return AdmitOld(l)
	}
	n, err := strconv.ParseUint(sent[0], 10, 63)
	if err != nil {
		return wire.Invalid(wire.BadField(stepKey, "%.40q is not a step", sent[0]))
	}
	_, joined := l.Cluster()
	sameRing := joined && len(metadata.ValueFromIncomingContext(ctx, clusterKey)) > 0
	if l.Format == nil || !sameRing {
		return nil
	}
	theirs := dataformat.Step(n)
	if err := l.Format.Adopt(theirs); err != nil {
		return fmt.Errorf("%w: %w", node.ErrNotReady, err)
	}
	// The caller was unreachable while the ring returned to format 7. Its records must not reach an old server. The
	// response to a Hello updates the caller.
	outdated := theirs.Stage() == dataformat.Active && !l.step().Fenced()
	if outdated && method != chordv1.RingService_Hello_FullMethodName {
		return errlike.New(node.ErrNotReady, "%s refuses the caller, which has not yet returned to data format %d", l.Addr, dataformat.Previous)
	}
	return nil
}

// Greeted adopts the step in another server's response to a Hello. It returns an error if that server is refused.
func Greeted(l *Local, h *node.Hello) error {
	if h.DataFormat < dataformat.Current && l.step().Fenced() {
		return tooOld(h.Addr)
	}
	if id, ok := l.Cluster(); ok && id == h.Cluster && l.Format != nil {
		return l.Format.Adopt(dataformat.Step(h.FormatStep))
	}
	return nil
}

// ExplainFence replaces the error with which an old server rejects fenceSuffix, so that the server counts as down. The
// error quotes the cluster ID. Other errors are returned unchanged.
func ExplainFence(addr string, err error) error {
	if errors.Is(err, wire.ErrWrongCluster) && strings.Contains(err.Error(), fenceSuffix) {
		return tooOld(addr)
	}
	return err
}

func tooOld(addr string) error {
	return wire.Unreachable(addr, fmt.Sprintf("the server runs an older build that cannot read the ring's data format %d", dataformat.Current), false)
}
